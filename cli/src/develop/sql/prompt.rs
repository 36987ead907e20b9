//! The interactive prompt: line editing, completion, history and the client's own commands.

use clap::ValueEnum;
use reedline::{
    ColumnarMenu, DefaultPrompt, DefaultPromptSegment, Emacs, KeyCode, KeyModifiers, MenuBuilder,
    Reedline, ReedlineEvent, ReedlineMenu, Signal, ValidationResult, Validator,
};

use super::completion::SqlCompleter;
use super::history;
use super::shell::SqlShell;
use crate::args::{RowFormat, VERSION};
use crate::output::terminal::{Stream, notice};

const HELP: &str = include_str!("help.txt");
const MENU: &str = "completions";

/// Handled by the prompt instead of the session. The semicolon is optional.
#[derive(Debug, PartialEq, Eq)]
enum ClientCommand {
    Nothing,
    Quit,
    Help,
    Clear,
    /// `None`: the format is missing or unknown.
    Format(Option<RowFormat>),
}

impl ClientCommand {
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim().trim_end_matches(';').to_ascii_lowercase();
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [] => Some(Self::Nothing),
            ["quit" | "exit"] => Some(Self::Quit),
            ["help", ..] => Some(Self::Help),
            ["clear"] => Some(Self::Clear),
            ["format", name] => Some(Self::Format(RowFormat::from_str(name, true).ok())),
            ["format", ..] => Some(Self::Format(None)),
            _ => None,
        }
    }
}

struct StatementValidator;

impl Validator for StatementValidator {
    fn validate(&self, line: &str) -> ValidationResult {
        match ClientCommand::parse(line).is_some() || weir_sql::is_complete(line.trim()) {
            true => ValidationResult::Complete,
            false => ValidationResult::Incomplete,
        }
    }
}

/// Reads and runs statements until the user exits.
pub async fn run(shell: &mut SqlShell) -> anyhow::Result<()> {
    Stream::Stdout.write(&format!(
        "Weir {VERSION}\nEnd a statement with ';'. Type HELP for help or QUIT to exit.\n"
    ))?;
    let mut editor = editor();
    loop {
        shell.detached.report_ended(&mut shell.runner).await;
        shell.session.follow_shared_catalog();
        editor = editor.with_completer(Box::new(SqlCompleter::new(shell.names())));
        let signal;
        // The editor blocks; the cluster needs this thread.
        (editor, signal) = tokio::task::spawn_blocking(move || {
            let prompt = DefaultPrompt::new(
                DefaultPromptSegment::Basic("weir".to_owned()),
                DefaultPromptSegment::Empty,
            );
            let signal = editor.read_line(&prompt);
            (editor, signal)
        })
        .await?;
        // A second Ctrl-C for the last query must not cancel the next statement or the exit.
        shell.runner.interrupts.discard_ctrl_c().await;
        history::keep_private();
        if let Err(error) = editor.sync_history() {
            notice(&format!("warning: cannot save the history: {error}"));
        }
        let text = match signal? {
            Signal::Success(text) => text,
            Signal::CtrlC(_) => continue,
            _ => return Ok(()),
        };
        match ClientCommand::parse(&text) {
            Some(ClientCommand::Nothing) => {}
            Some(ClientCommand::Quit) => return Ok(()),
            Some(ClientCommand::Help) => Stream::Stdout.write(HELP)?,
            Some(ClientCommand::Clear) => Stream::Stdout.write("\x1b[2J\x1b[H")?,
            Some(ClientCommand::Format(Some(format))) => shell.format = format,
            Some(ClientCommand::Format(None)) => {
                notice("error: expected FORMAT text, vertical, csv or json");
            }
            None => {
                if let Err(error) = shell.run_statements(&text, false).await {
                    crate::output::errors::print(&error);
                }
            }
        }
    }
}

fn editor() -> Reedline {
    let mut keys = reedline::default_emacs_keybindings();
    let complete = vec![
        ReedlineEvent::Menu(MENU.to_owned()),
        ReedlineEvent::MenuNext,
    ];
    let (next, previous) = (
        ReedlineEvent::UntilFound(complete),
        ReedlineEvent::MenuPrevious,
    );
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, next);
    keys.add_binding(KeyModifiers::SHIFT, KeyCode::BackTab, previous);
    let menu = ColumnarMenu::default().with_name(MENU);
    let editor = Reedline::create()
        .with_validator(Box::new(StatementValidator))
        .with_edit_mode(Box::new(Emacs::new(keys)))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
        .with_quick_completions(true)
        .with_partial_completions(true)
        // A tab in pasted SQL must not start a completion.
        .use_bracketed_paste(true);
    match history::open() {
        Some(history) => editor.with_history(Box::new(history)),
        None => editor,
    }
}
