//! What a terminal shows while a job runs: the live table, with the progress line below it.

use weir_proto::v1;

use super::progress::Progress;
use super::render::Renderer;
use crate::output::terminal::{LiveArea, Size, Stream};

/// Both parts share one area, because each would otherwise move the other's cursor.
pub struct View {
    area: Option<LiveArea>,
    shows_table: bool,
    shows_progress: bool,
}

impl View {
    pub fn new(renderer: Option<&Renderer>, progress: bool) -> Self {
        let terminal = Stream::Stdout.can_redraw();
        let shows_table = terminal && renderer.is_some_and(Renderer::has_live_table);
        // The reader of a pipe may print the rows on this terminal at any time.
        let piped = !terminal && renderer.is_some_and(Renderer::streams);
        let shows_progress = progress && !piped && Stream::Stderr.can_redraw();
        let area = match (shows_table, shows_progress) {
            (true, _) => LiveArea::new(Stream::Stdout),
            (false, true) => LiveArea::new(Stream::Stderr),
            (false, false) => None,
        };
        Self {
            area,
            shows_table,
            shows_progress,
        }
    }

    pub fn refresh(
        &mut self,
        renderer: Option<&Renderer>,
        progress: &mut Progress,
        answer: &v1::GetJobResponse,
    ) -> std::io::Result<()> {
        // Progress has no line in the first moments, so a short job draws nothing.
        let (Some(area), Some(line)) = (&mut self.area, progress.line(answer)) else {
            return Ok(());
        };
        area.draw(|size| {
            // One line for progress and one that a frame leaves free.
            let rows = size.rows.saturating_sub(2);
            let mut lines = match renderer {
                Some(renderer) if self.shows_table => renderer.live_table(Size { rows, ..size }),
                _ => Vec::new(),
            };
            lines.extend(self.shows_progress.then_some(line));
            lines
        })
    }

    /// Makes room for other output, until the next refresh.
    pub fn erase(&mut self) -> std::io::Result<()> {
        self.area.as_mut().map_or(Ok(()), LiveArea::erase)
    }
}
