//! Parses and plans a script, as the job manager does with a submission.
#![no_main]

use weir_connectors::CONNECTORS;
use weir_sql::SessionDefaults;

libfuzzer_sys::fuzz_target!(|script: &str| {
    weir_sql::is_complete(script);
    if let Err(error) = weir_sql::plan_script(script, SessionDefaults::new(CONNECTORS)) {
        let message = error.to_string();
        assert!(!message.contains("panicked"), "{message}");
    }
});
