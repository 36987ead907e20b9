//! The terminal: its size, and an area that is redrawn in place.
//!
//! indicatif erases a frame by counting lines upwards, which goes wrong when a resize rewraps
//! them. Here the cursor rests at the top of the area, so erasing needs no count. A tall area
//! moves to the alternate screen, because a resize would push part of it into the scrollback.

use std::io::{self, IsTerminal, Write};
use std::os::fd::BorrowedFd;

use rustix::termios::{self, LocalModes, OptionalActions, Termios};
use unicode_width::UnicodeWidthChar;

/// Erases the cursor's line and everything below. A plain `ESC [J` in the top left corner would
/// make tmux copy the screen to its scrollback.
const ERASE: &str = "\r\x1b[2K\n\x1b[J\x1b[1A";
const ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h";
const LEAVE_ALTERNATE_SCREEN: &str = "\x1b[?1049l";
const HOME: &str = "\x1b[H";
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

/// In character cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    pub columns: usize,
    pub rows: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    /// `None` if the stream is not a terminal.
    pub fn size(self) -> Option<Size> {
        let size = termios::tcgetwinsize(self.fd()).ok()?;
        // A pseudo-terminal that was never given a size reports zeros.
        let or = |cells: u16, default| usize::from(if cells == 0 { default } else { cells });
        Some(Size {
            columns: or(size.ws_col, 80),
            rows: or(size.ws_row, 24),
        })
    }

    pub fn columns(self) -> Option<usize> {
        self.size().map(|size| size.columns)
    }

    /// Whether the stream is a terminal that can move its cursor.
    pub fn can_redraw(self) -> bool {
        self.fd().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
    }

    fn fd(self) -> BorrowedFd<'static> {
        match self {
            Self::Stdout => rustix::stdio::stdout(),
            Self::Stderr => rustix::stdio::stderr(),
        }
    }

    pub fn write(self, text: &str) -> io::Result<()> {
        match self {
            Self::Stdout => {
                let mut out = io::stdout().lock();
                out.write_all(text.as_bytes())?;
                out.flush()
            }
            Self::Stderr => io::stderr().write_all(text.as_bytes()),
        }
    }
}

/// Prints a line on standard error. A live area moves below it with its next frame.
pub fn notice(text: &str) {
    let erase = Stream::Stderr.can_redraw().then_some(ERASE);
    let erase = erase.unwrap_or_default();
    // There is nowhere to report that standard error is closed.
    Stream::Stderr.write(&format!("{erase}{text}\n")).ok();
}

/// Prints a line on standard output.
pub fn print(line: impl std::fmt::Display) -> anyhow::Result<()> {
    Ok(writeln!(io::stdout(), "{line}")?)
}

/// Asks a question whose default is no, which is also the answer without a terminal.
pub fn confirm(question: &str) -> io::Result<bool> {
    if !is_interactive() {
        return Ok(false);
    }
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Fails if a person declines. A script is not asked.
pub fn confirm_deletion(question: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        !is_interactive() || confirm(question)?,
        "nothing was deleted"
    );
    Ok(())
}

/// Whether a person can see a question and answer it.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Drawn {
    Nothing,
    Inline,
    AlternateScreen,
}

/// Lines at the end of the output that each frame replaces. Dropping it erases them.
pub struct LiveArea {
    stream: Stream,
    drawn: Drawn,
    /// The modes to restore, once echo has been turned off.
    modes: Option<Termios>,
}

impl LiveArea {
    /// `None` if the stream cannot be redrawn.
    pub fn new(stream: Stream) -> Option<Self> {
        stream.can_redraw().then(|| Self {
            stream,
            drawn: Drawn::Nothing,
            modes: None,
        })
    }

    /// Draws the lines that `lines` returns for the present size, clipped to the screen.
    pub fn draw(&mut self, lines: impl FnOnce(Size) -> Vec<String>) -> io::Result<()> {
        let Some(size) = self.stream.size() else {
            return Ok(());
        };
        let lines = lines(size);
        let Some(frame) = frame(&lines, size) else {
            return self.erase();
        };
        if self.modes.is_none() {
            self.modes = self.disable_echo();
        }
        let start = match self.drawn {
            Drawn::AlternateScreen => HOME.to_owned(),
            _ if lines.len() > size.rows / 2 => {
                self.drawn = Drawn::AlternateScreen;
                [ERASE, ENTER_ALTERNATE_SCREEN, HOME].concat()
            }
            _ => {
                self.drawn = Drawn::Inline;
                String::new()
            }
        };
        // The terminal may already be narrower than it has reported.
        self.stream
            .write(&[&start, WRAP_OFF, &frame, WRAP_ON].concat())
    }

    pub fn erase(&mut self) -> io::Result<()> {
        match std::mem::replace(&mut self.drawn, Drawn::Nothing) {
            Drawn::Nothing => Ok(()),
            Drawn::Inline => self.stream.write(ERASE),
            Drawn::AlternateScreen => self.stream.write(LEAVE_ALTERNATE_SCREEN),
        }
    }

    /// An echoed Enter key would move the cursor and leave a line of the frame behind.
    fn disable_echo(&self) -> Option<Termios> {
        let fd = self.stream.fd();
        // A pager may own the modes, and changing them would suspend a background process.
        let foreground = termios::tcgetpgrp(fd).ok()?.as_raw_nonzero().get();
        if !io::stdout().is_terminal() || foreground != nix::unistd::getpgrp().as_raw() {
            return None;
        }
        let original = termios::tcgetattr(fd).ok()?;
        let mut silent = original.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        termios::tcsetattr(fd, OptionalActions::Now, &silent).ok()?;
        Some(original)
    }
}

impl Drop for LiveArea {
    fn drop(&mut self) {
        // Both fail only if the terminal is gone.
        self.erase().ok();
        if let Some(modes) = &self.modes {
            termios::tcsetattr(self.stream.fd(), OptionalActions::Now, modes).ok();
        }
    }
}

/// Overwrites the previous frame line by line, which does not flicker, and returns to the top.
fn frame(lines: &[String], size: Size) -> Option<String> {
    let lines = &lines[..lines.len().min(size.rows.saturating_sub(1))];
    if lines.is_empty() {
        return None;
    }
    let mut text = String::new();
    for line in lines {
        text.extend(["\r\x1b[2K", clip(line, size.columns), "\r\n"]);
    }
    text.push_str(&format!("\x1b[J\x1b[{}A", lines.len()));
    Some(text)
}

fn clip(line: &str, columns: usize) -> &str {
    let mut width = 0;
    let end = line.char_indices().find(|(_, character)| {
        width += character.width().unwrap_or(0);
        width > columns
    });
    end.map_or(line, |(at, _)| &line[..at])
}

/// Messages quote records, whose escape sequences must not reach the terminal.
pub fn printable(text: &str) -> String {
    let is_unsafe = |ch: char| ch.is_control() && !matches!(ch, '\n' | '\t');
    text.replace(is_unsafe, "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_clipped_to_the_screen() {
        let lines = ["abcdef", "日本語", "third"].map(str::to_owned);
        let size = |rows| Size { columns: 5, rows };
        assert_eq!(
            frame(&lines, size(3)).unwrap(),
            "\r\x1b[2Kabcde\r\n\r\x1b[2K日本\r\n\x1b[J\x1b[2A"
        );
        assert_eq!(frame(&lines, size(1)), None);
    }
}
