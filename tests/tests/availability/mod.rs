//! Jobs go on, with exact results, while processes die, hang, leave and come.

mod adaptive;
mod drain;
mod handover;
mod job_managers;
mod kill;
mod large_windows;
mod regions;
mod rescale;
mod upgrade;
mod zombie;
