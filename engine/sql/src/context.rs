//! Everything that the phases of the planner know about the session and share while they plan a statement.

mod class_path;
mod timestampadd;

use std::cell::Cell;
use std::rc::Rc;

use weir_common::local_paths::LocalPaths;
use weir_common::settings::NESTED_CONSTRAINT_ENFORCER;
use weir_connectors_api::ConnectorRegistry;
use weir_expr::coerce::Coercer;
use weir_proto::v1::sink::NestedEnforcer;

pub(crate) use self::class_path::ClassPath;
use self::timestampadd::TimestampaddBounds;
use crate::catalog::{Catalog, Space};
use crate::options::SessionOptions;

/// The inputs of one statement. Its copies share the JVM's answers and the choice of time bounds.
#[derive(Clone)]
pub(crate) struct PlanContext<'a> {
    pub catalog: &'a Catalog,
    pub options: &'a SessionOptions,
    /// Restricts the files that table options may name.
    pub local_paths: &'a LocalPaths,
    pub class_path: ClassPath,
    pub timestampadd: TimestampaddBounds,
    /// See [`weir_proto::v1::JobGraph::has_uncounted_subquery`].
    pub has_uncounted_subquery: Rc<Cell<bool>>,
    /// The database of the view or table that is being planned. Functions are searched there first.
    pub owner: Option<Space>,
    pub sees_user_functions: bool,
    /// Built once, because every expression needs it.
    pub coercer: Coercer,
}

impl<'a> PlanContext<'a> {
    pub fn new(
        catalog: &'a Catalog,
        options: &'a SessionOptions,
        local_paths: &'a LocalPaths,
    ) -> Self {
        Self {
            catalog,
            options,
            local_paths,
            class_path: ClassPath::new(catalog, options),
            timestampadd: TimestampaddBounds::default(),
            has_uncounted_subquery: Rc::default(),
            owner: None,
            sees_user_functions: true,
            coercer: Coercer {
                time_zone: options.time_zone().map(str::to_owned),
                legacy_cast: options.has_legacy_casts(),
                wraps_integers: options.wraps_integers(),
            },
        }
    }

    /// For a part of the statement that sees other tables, functions or jars.
    pub fn with_catalog(&self, catalog: &'a Catalog) -> Self {
        Self {
            catalog,
            class_path: self.class_path.with_catalog(catalog, self.options),
            ..self.clone()
        }
    }

    /// For the definition of a view or table in this database.
    pub fn within(&self, space: &Space) -> Self {
        Self {
            owner: Some(space.clone()),
            ..self.clone()
        }
    }

    /// For the values of `PARTITION (...)`, which must be the same for all rows.
    pub fn without_user_functions(&self) -> Self {
        Self {
            sees_user_functions: false,
            ..self.clone()
        }
    }

    pub fn connectors(&self) -> ConnectorRegistry {
        self.catalog.connectors()
    }

    pub fn nested_enforcer(&self) -> NestedEnforcer {
        match self.options.value(&NESTED_CONSTRAINT_ENFORCER).as_str() {
            "ROWS" => NestedEnforcer::Rows,
            "ROWS_AND_COLLECTIONS" => NestedEnforcer::RowsAndCollections,
            _ => NestedEnforcer::Ignore,
        }
    }
}
