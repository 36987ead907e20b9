//! What commands print: the terminal, tables and errors.

pub mod errors;
pub mod listing;
pub mod row_problems;
mod suggestion;
pub mod terminal;
pub mod verdict;
