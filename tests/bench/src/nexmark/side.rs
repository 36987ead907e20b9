//! The table of q13: 10,000 keys, each with a text.

use std::io::Write;
use std::path::Path;

use super::Engine;

const KEYS: u64 = 10_000;

/// A CSV file that is gone when this is dropped.
pub(crate) struct SideTable(tempfile::NamedTempFile);

impl SideTable {
    pub(crate) fn new() -> anyhow::Result<Self> {
        let mut file = tempfile::Builder::new().suffix(".csv").tempfile()?;
        for key in 0..KEYS {
            writeln!(file, "{key},v{}", key * 7919 % 10_007)?;
        }
        file.flush()?;
        Ok(Self(file))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// For `WITH (...)`. Flink's filesystem connector cannot be asked for a key, so a source beside `flink.py` stands in for it.
    pub(crate) fn options(&self, engine: Engine) -> String {
        let path = self.path().display();
        match engine {
            Engine::Weir | Engine::Duckdb => {
                format!("'connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv'")
            }
            Engine::Flink | Engine::FlinkHeap => format!("'connector' = 'side', 'path' = '{path}'"),
        }
    }
}
