//! `weir job state show`: the first rows of an operator's state.

use weir_dataflow::Batch;
use weir_state::SnapshotReader;

use crate::args::OutputFormat;
use crate::develop::sql::{Display, Renderer};
use crate::job::args::StateShowCommand;
use crate::output::terminal::print;

pub fn run(reader: &SnapshotReader, command: &StateShowCommand) -> anyhow::Result<()> {
    let (operator, table) = (command.operator.as_deref(), command.table.as_deref());
    for (operator, table) in super::selected(reader, operator, table)? {
        if command.format == OutputFormat::Text {
            let (name, uid) = (&operator.name, &operator.uid);
            print(format!("{name} ({uid}), table '{}':", table.name))?;
        }
        let mut renderer = Renderer::new(&table.schema, Display::plain(command.format.into()))?;
        let mut left = command.limit;
        super::read(reader, (operator, table), |batch| {
            let taken = batch.slice(0, batch.num_rows().min(left));
            left -= taken.num_rows();
            renderer.add(&[Batch::inserts(taken)])?;
            Ok(left > 0)
        })?;
        renderer.finish()?;
    }
    Ok(())
}
