//! Prints the results that `weir.host.sql.Results` sends, like those of native statements.

use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use serde_json::json;
use weir_dataflow::RowKind;
use weir_jvm::{Endpoint, Frame};
use weir_session::hosted::{Event, Message};

use crate::args::{ResultMode, RowFormat};
use crate::develop::sql::render::{Display, Renderer, print_rows};

pub struct Output {
    format: RowFormat,
    mode: ResultMode,
    /// Why the script is hosted.
    warning: String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    query: Option<Renderer>,
    error: Option<anyhow::Error>,
}

impl Output {
    pub fn new(format: RowFormat, mode: ResultMode, warning: String) -> Self {
        Self {
            format,
            mode,
            warning,
            state: Mutex::default(),
        }
    }

    /// Why printing failed. The command needs the error itself to recognize a closed pipe.
    pub fn take_error(&self) -> Option<anyhow::Error> {
        self.state().error.take()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn print(&self, message: Message, query: &mut Option<Renderer>) -> anyhow::Result<()> {
        match message.into_event(&self.warning) {
            Event::Table(table) => print_rows(self.format, &table),
            Event::Begin { columns, bounded } => {
                let display = Display {
                    mode: if bounded {
                        self.mode
                    } else {
                        ResultMode::Changelog
                    },
                    updating: true,
                    bounded,
                    ..Display::plain(self.format)
                };
                *query = Some(Renderer::for_texts(columns, display));
                Ok(())
            }
            Event::Row { kind, cells } => {
                let kind = RowKind::from_u8(kind).context("invalid row kind")?;
                let query = query.as_mut().context("a row outside of a query")?;
                query.add_rows(vec![cells], &|_| kind)
            }
            Event::End => query.take().map_or(Ok(()), |query| query.finish()),
        }
    }
}

impl Endpoint for Output {
    fn next(&self) -> Option<Frame> {
        None
    }

    fn call(&self, frame: Frame) -> weir_dataflow::Result<Frame> {
        let mut state = self.state();
        if let Err(error) = self.print(frame.parse()?, &mut state.query) {
            state.error = Some(error);
        }
        // `json` asks for each row of a query as one cell with a JSON object.
        let reply =
            json!({"json": self.format == RowFormat::Json, "failed": state.error.is_some()});
        Frame::new(&reply, Vec::new())
    }
}
