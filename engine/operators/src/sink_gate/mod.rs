//! Keeps the rows of a replay from a sink, and emits what the sink lacks when the backfill switches versions.
//!
//! The gate opens at the last round's barrier, because operators upstream emit what they have buffered only then. The barrier waits
//! for the emission, so a snapshot includes either all of it or none.

mod comparison;
mod entry;

use bytes::Bytes;
use weir_dataflow::{Batch, Error, OpenContext, OperatorStates, Result};
use weir_layout::tables::{self, Declare, GateTable};
use weir_proto::v1;
use weir_proto::v1::operator_state::Redistribution;

use self::comparison::Comparison;
use self::entry::Version;
use crate::codec::VERSION;
use crate::input::check_kinds;
use crate::state::{BufferTable, Context, KeyedOperator, Table};
use crate::window::WindowKey;

/// Has items in the snapshots of an open gate.
const OPEN_LIST: &str = "open";
/// Holds all appended rows.
const ONLY_WINDOW: WindowKey = (0, 0);

/// See [`v1::SinkGate`].
pub struct SinkGate {
    held: Held,
    phase: Phase,
    opens: bool,
}

enum Held {
    Nothing,
    Rows(Box<BufferTable>),
    Results(Box<Comparison>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Closed,
    Emitting,
    Open,
}

impl KeyedOperator for SinkGate {
    type Spec = v1::SinkGate;
    type Tables = GateTable;
    const DECLARE: Declare<Self::Spec, Self::Tables> = tables::sink_gate;

    fn new(spec: &Self::Spec, declared: GateTable, context: &OpenContext) -> Result<Self> {
        let held = match declared {
            GateTable::Nothing => Held::Nothing,
            GateTable::Rows(rows) => Held::Rows(Box::new(BufferTable::new(&rows, context)?)),
            GateTable::Results(rows) => {
                Held::Results(Box::new(Comparison::new(spec, &rows, context)?))
            }
        };
        let is_closed = context.restored.get(OPEN_LIST).is_empty();
        Ok(Self {
            held,
            phase: if is_closed {
                Phase::Closed
            } else {
                Phase::Open
            },
            opens: spec.opens,
        })
    }

    fn tables(&mut self) -> Vec<&mut dyn Table> {
        match &mut self.held {
            Held::Nothing => Vec::new(),
            Held::Rows(rows) => vec![rows.as_mut()],
            Held::Results(results) => vec![results.table()],
        }
    }

    fn process(&mut self, input: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        debug_assert_ne!(self.phase, Phase::Emitting);
        let version = if input == 0 {
            Version::New
        } else {
            Version::Previous
        };
        match (self.phase, &mut self.held) {
            (Phase::Open, _) if version == Version::New => context.out.emit(batch),
            (Phase::Open, _) | (_, Held::Nothing) => Ok(()),
            (_, Held::Rows(rows)) => {
                check_kinds(&batch, false, "a sink gate")?;
                rows.add(ONLY_WINDOW, batch.data().clone());
                Ok(())
            }
            (_, Held::Results(results)) => results.apply(version, &batch, &mut context.state),
        }
    }

    fn before_barrier(&mut self) {
        if self.opens && self.phase == Phase::Closed {
            self.phase = match self.held {
                Held::Nothing => Phase::Open,
                Held::Rows(_) | Held::Results(_) => Phase::Emitting,
            };
        }
    }

    /// A sink takes no rows after the end of its input.
    fn end_of_data(&mut self, _: &mut Context<'_>) -> Result<()> {
        self.before_barrier();
        Ok(())
    }

    fn has_more(&self) -> bool {
        self.phase == Phase::Emitting
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        let has_more = match &mut self.held {
            Held::Nothing => false,
            Held::Rows(rows) => emit_page(rows, context)?,
            Held::Results(results) => results.emit_page(context)?,
        };
        if !has_more {
            self.phase = Phase::Open;
        }
        Ok(())
    }

    fn snapshot(&mut self, states: &mut OperatorStates, _: &mut Context<'_>) -> Result<()> {
        // A gate that holds nothing can be anywhere in a chain, and learns of the barrier only here.
        self.before_barrier();
        match self.phase {
            Phase::Closed => {}
            Phase::Open => states.put(
                OPEN_LIST,
                Redistribution::Union,
                vec![Bytes::from_static(&[VERSION])],
            ),
            Phase::Emitting => {
                return Err(Error::Internal(
                    "a barrier has passed the rows of a sink gate".to_owned(),
                ));
            }
        }
        Ok(())
    }
}

/// Returns whether rows are left.
fn emit_page(rows: &mut BufferTable, context: &mut Context<'_>) -> Result<bool> {
    if rows.first().is_some() {
        rows.drain(ONLY_WINDOW, &mut context.state)?;
    }
    if rows.next_group().is_some() {
        let (page, _) = rows.take_page(&mut context.state)?;
        context.out.emit(Batch::inserts(page))?;
    }
    Ok(rows.next_group().is_some())
}
