//! Code that the fuzz targets share. Invalid input may fail, but must not panic, hang or exhaust memory.

pub mod formats;
pub mod functions;
