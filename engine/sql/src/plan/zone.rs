//! The session's time zone and database, while a statement is planned.
//!
//! Every expression of a statement is typed in them, wherever the planner comes upon one, so they stand beside the planner instead of in each
//! call. A statement is planned on a thread of its own (`stack`), which starts without them.

use std::cell::{Cell, RefCell};

use weir_common::local_paths::LocalPaths;
use weir_connectors_api::ConnectorRegistry;

thread_local! {
    static ZONE: RefCell<Option<String>> = const { RefCell::new(None) };
    static DATABASE: RefCell<String> = const { RefCell::new(String::new()) };
    static LEGACY_CAST: Cell<bool> = const { Cell::new(false) };
    static LOCAL_PATHS: RefCell<LocalPaths> = RefCell::default();
    static CONNECTORS: Cell<ConnectorRegistry> = const { Cell::new(ConnectorRegistry::EMPTY) };
}

/// Sets the connectors for the statement that this thread plans.
pub(crate) fn set_connectors(connectors: ConnectorRegistry) {
    CONNECTORS.set(connectors);
}

pub(super) fn connectors() -> ConnectorRegistry {
    CONNECTORS.get()
}

/// Restricts the schema files of the statement that this thread plans.
pub(crate) fn set_local_paths(paths: LocalPaths) {
    LOCAL_PATHS.set(paths);
}

pub(super) fn local_paths() -> LocalPaths {
    LOCAL_PATHS.with_borrow(Clone::clone)
}

/// Sets 'table.exec.legacy-cast-behaviour' for the statement that this thread plans.
pub(crate) fn set_legacy_cast(enabled: bool) {
    LEGACY_CAST.set(enabled);
}

pub(super) fn is_legacy_cast() -> bool {
    LEGACY_CAST.get()
}

/// Plans with 'table.local-time-zone', of which `None` is UTC, and the database in use.
pub(crate) fn with<T>(zone: Option<&str>, database: &str, plan: impl FnOnce() -> T) -> T {
    let before = ZONE.replace(zone.map(str::to_owned));
    let database_before = DATABASE.replace(database.to_owned());
    let planned = plan();
    ZONE.set(before);
    DATABASE.set(database_before);
    planned
}

/// The name of the database that [`with`] has set.
pub(super) fn database_of_session() -> String {
    DATABASE.with_borrow(Clone::clone)
}

/// The zone that [`with`] has set.
pub(super) fn of_session() -> Option<String> {
    ZONE.with_borrow(Clone::clone)
}
