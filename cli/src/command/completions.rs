//! `weir completions`: completion scripts for shells.

use std::io::Write;

use clap::{CommandFactory as _, ValueEnum};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

pub fn print(shell: Shell) -> anyhow::Result<()> {
    let shell = match shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    // The generator panics on a write error, so it must not write to a pipe itself.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut visible_command(), "weir", &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}

/// The generators also offer hidden subcommands, and clap cannot remove one.
fn visible_command() -> clap::Command {
    let all = super::Cli::command();
    let visible = all.get_subcommands().filter(|it| !it.is_hide_set());
    let command = clap::Command::new("weir").version(env!("CARGO_PKG_VERSION"));
    command
        .args(all.get_arguments().cloned())
        .subcommands(visible.cloned())
}
