//! What commands print: the terminal, tables, units and errors.

pub mod errors;
pub mod listing;
pub mod row_problems;
mod suggestion;
pub mod terminal;
pub mod units;
pub mod verdict;
