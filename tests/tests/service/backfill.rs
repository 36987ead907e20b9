//! `weir app deploy --backfill` against real sources and sinks.

mod load;
mod sinks;
mod sources;
mod switch;
