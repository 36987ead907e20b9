//! Jobs go on, with exact results, while processes die, hang, leave and come.

mod adaptive;
mod addresses;
mod clocks;
mod drain;
mod entry_points;
mod faulty_task_managers;
mod handover;
mod job_managers;
mod kill;
mod large_windows;
mod leftovers;
mod numbers;
mod partitions;
mod planned_stops;
mod regions;
mod rescale;
mod zombie;
