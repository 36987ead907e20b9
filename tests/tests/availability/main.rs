//! Jobs go on, with exact results, while processes die, hang, leave and come.

mod adaptive;
mod drain;
mod job_managers;
mod kill;
mod regions;
mod rescale;
mod zombie;
