//! Turns a panic into an error, so that it fails one job instead of a shared thread or going
//! unnoticed.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::{Error, Result};

#[cfg(panic = "abort")]
compile_error!("Weir needs panic = \"unwind\" to keep a job's panic from ending the task manager");

/// Runs `call` and returns a panic as an error. The caller must not use what `call` has modified
/// after that, except to close it.
pub fn guarded<T>(call: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| Err(panic_error(&*panic)))
}

/// The error for a caught panic.
pub fn panic_error(panic: &(dyn Any + Send)) -> Error {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    Error::Internal(format!("panic: {}", text.unwrap_or("no message")))
}
