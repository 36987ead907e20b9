//! Tab completion at the prompt.

use reedline::{Completer, CompletionResult, Span, Suggestion};
use weir_sql::SessionNames;

/// What only the prompt understands.
const COMMANDS: &str = "CLEAR COMPILE EXIT FORMAT HELP QUIT";

pub struct SqlCompleter(weir_session::Completer);

impl SqlCompleter {
    pub fn new(names: SessionNames) -> Self {
        Self(weir_session::Completer::new(names, COMMANDS))
    }
}

impl Completer for SqlCompleter {
    fn complete(&mut self, line: &str, cursor: usize) -> CompletionResult {
        let (start, candidates) = self.0.candidates(line, cursor);
        let suggestions = candidates.into_iter().map(|candidate| Suggestion {
            value: candidate.text,
            span: Span::new(start, cursor),
            ..Suggestion::default()
        });
        CompletionResult::fresh(suggestions.collect::<Vec<_>>())
    }
}
