//! Describes the databases, tables and views of a session for a catalog browser.

use sqlparser::ast::{Ident, ObjectName};
use weir_proto::v1::{SqlDatabase, SqlTable};

use super::Session;
use crate::bind::functions::function_names;
use crate::bind::scan::table_schema;
use crate::budget::Budget;
use crate::catalog::{Relation, Space};
use crate::context::PlanContext;
use crate::error::Result;
use crate::session::show;
use crate::stack;

impl Session {
    /// All databases, or only the current one.
    ///
    /// # Errors
    /// If the planner's thread fails. A table that cannot be described carries its own error.
    pub fn browse(&mut self, only_current: bool) -> Result<Vec<SqlDatabase>> {
        let is_wanted = |space: &Space| !only_current || space == self.catalog.space();
        let spaces: Vec<Space> = self.catalog.spaces().filter(is_wanted).collect();
        stack::with_large(|| {
            let (context, mut budget) = (self.context(), self.budget.clone());
            let database = |space| Self::database(&context, &mut budget, space);
            let databases = spaces.into_iter().map(database).collect();
            self.budget = budget;
            databases
        })
    }

    /// The built-in functions, in lower case.
    pub fn built_in_functions() -> Vec<String> {
        function_names()
    }

    fn database(context: &PlanContext<'_>, budget: &mut Budget, space: Space) -> SqlDatabase {
        let describe = |(name, kind): (&str, &str)| {
            let mut table = SqlTable {
                name: name.to_owned(),
                view: kind.ends_with("view"),
                temporary: kind.starts_with("temporary"),
                ..SqlTable::default()
            };
            if let Err(error) = budget.apply(|| Self::describe_into(context, &space, &mut table)) {
                table.error = error.message;
            }
            table
        };
        let relations = context.catalog.relations(&space);
        let tables = relations.into_iter().map(describe).collect();
        SqlDatabase {
            catalog: space.catalog,
            name: space.database,
            tables,
        }
    }

    fn describe_into(
        context: &PlanContext<'_>,
        space: &Space,
        described: &mut SqlTable,
    ) -> Result<()> {
        let parts = [&space.catalog, &space.database, &described.name];
        let name = ObjectName::from(parts.map(|part| Ident::new(part.as_str())).to_vec());
        let (columns, table) = match context.catalog.resolve(&name)? {
            Relation::Table(table) => {
                described.connector = table.options.get("connector").cloned().unwrap_or_default();
                described.comment = table.comment.clone().unwrap_or_default();
                (table_schema(context, table)?, Some(&**table))
            }
            Relation::View(view) => {
                described.comment = view.comment.clone().unwrap_or_default();
                (show::view_columns(context, view)?, None)
            }
        };
        described.columns = columns
            .iter()
            .map(|it| show::column_details(it, table))
            .collect();
        Ok(())
    }
}
