//! Prints the results that `weir.host.sql.Results` sends, like those of native statements.

use anyhow::Context;
use parking_lot::Mutex;
use weir_dataflow::RowKind;
use weir_jvm::{Endpoint, Frame};
use weir_proto::jvm::sql_output::Kind;
use weir_proto::jvm::{SqlOutput, SqlPrinted, SqlQuery, SqlRow};
use weir_session::executor::Table;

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
        self.state.lock().error.take()
    }

    fn print(&self, output: SqlOutput, query: &mut Option<Renderer>) -> anyhow::Result<()> {
        let print_table = |columns, rows| {
            let table = Table {
                columns,
                boolean: None,
                rows,
            };
            print_rows(self.format, &table)
        };
        match output.kind.context("an empty message")? {
            Kind::Table(table) => {
                print_table(table.columns, table.rows.into_iter().map(cells).collect())
            }
            Kind::Plan(plan) => {
                let text = format!("== Planner ==\nNote: {}\n\n{plan}", self.warning);
                print_table(vec!["result".to_owned()], vec![vec![Some(text)]])
            }
            Kind::Begin(SqlQuery { columns, bounded }) => {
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
            Kind::Row(row) => {
                let kind = u8::try_from(row.kind).ok().and_then(RowKind::from_u8);
                let kind = kind.context("invalid row kind")?;
                let query = query.as_mut().context("a row outside of a query")?;
                query.add_rows(vec![cells(row)], &|_| kind)
            }
            Kind::End(_) => query.take().map_or(Ok(()), |query| query.finish()),
        }
    }
}

fn cells(row: SqlRow) -> Vec<Option<String>> {
    row.cells.into_iter().map(|cell| cell.text).collect()
}

impl Endpoint for Output {
    fn call(&self, frame: Frame) -> weir_dataflow::Result<Frame> {
        let mut state = self.state.lock();
        if let Err(error) = self.print(frame.parse()?, &mut state.query) {
            state.error = Some(error);
        }
        Ok(Frame::new(&SqlPrinted {
            wants_json: self.format == RowFormat::Json,
            failed: state.error.is_some(),
        }))
    }
}
