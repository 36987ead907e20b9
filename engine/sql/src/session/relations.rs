//! CREATE, ALTER and DROP of tables and views.

use sqlparser::ast::ObjectName;

use super::{JobKind, Session, StatementResult, ok};
use crate::bind::scan::table_schema;
use crate::catalog::{Path, Relation, View, alter, ddl};
use crate::error::{Result, SqlError};
use crate::plan::ctas;
use crate::plan::schema::query_schema;
use crate::statement::{
    AlterTable, AlterView, CreateTable, CreateView, Drop, Replace, TableChange, relation_name,
};

impl Session {
    pub(super) fn create_table(&mut self, create: &CreateTable) -> Result<StatementResult> {
        if create.query.is_some() {
            let context = self.context();
            let (catalog, insert) = ctas::plan(&context, create)?;
            let job = self.job_in(&context.with_catalog(&catalog), &[insert], JobKind::Insert)?;
            self.catalog = catalog;
            return Ok(job);
        }
        let path = self.catalog.path(&create.name)?;
        let table = ddl::resolve(create, &self.catalog)?;
        let replaces =
            create.replace != Replace::No && self.catalog.kept_kind(&path) == Some("table");
        let (temporary, name) = (create.temporary, &create.name);
        if !replaces && ddl::is_taken(&self.catalog, &path, temporary, name, create.if_not_exists)?
        {
            return Ok(ok(format!("'{path}' exists already")));
        }
        table_schema(&self.context(), &table).map_err(|error| error.at(&create.name))?;
        let table = Relation::Table(Box::new(table));
        self.catalog.insert(&path.space, table);
        if !create.temporary && self.catalog.is_iceberg(&path.space.catalog) {
            return Ok(ok(format!(
                "table '{path}' is declared; the first job that writes to it creates it if necessary"
            )));
        }
        let verb = if replaces { "replaced" } else { "created" };
        Ok(ok(format!("table '{path}' is {verb}")))
    }

    pub(super) fn create_view(&mut self, create: &CreateView) -> Result<StatementResult> {
        let path = self.catalog.path(&create.name)?;
        let old = if create.temporary {
            self.catalog.get_temporary(&path)
        } else {
            self.catalog.get_kept(&path)
        };
        let replaced = old.filter(|old| create.replaces && matches!(old, Relation::View(_)));
        let replaced = replaced.cloned();
        let (temporary, name) = (create.temporary, &create.name);
        if replaced.is_none()
            && ddl::is_taken(&self.catalog, &path, temporary, name, create.if_not_exists)?
        {
            return Ok(ok(format!("'{path}' exists already")));
        }
        let columns = query_schema(&self.context(), &create.query)?;
        if !create.columns.is_empty() && create.columns.len() != columns.len() {
            let error = SqlError::new(format!(
                "view '{}' declares {} columns, but its query returns {}",
                path.name,
                create.columns.len(),
                columns.len()
            ));
            return Err(error.at(&create.name));
        }
        let names = create.columns.iter().map(|column| column.value.clone());
        let view = View {
            name: path.name.clone(),
            temporary: create.temporary,
            columns: names.collect(),
            query: create.query.clone(),
            text: create.text.clone(),
            comment: create.comment.clone(),
            space: self.catalog.space().clone(),
        };
        let Some(old) = replaced else {
            self.catalog.insert(&path.space, Relation::View(view));
            return Ok(ok(format!("view '{path}' is created")));
        };
        self.replace_view(&path, old, view, &create.name)?;
        Ok(ok(format!("view '{path}' is replaced")))
    }

    /// The new query has been planned with the old view. If it has read that one, it would now read itself.
    fn replace_view(
        &mut self,
        path: &Path,
        old: Relation,
        new: View,
        name: &ObjectName,
    ) -> Result<()> {
        let query = new.query.clone();
        self.catalog.insert(&path.space, Relation::View(new));
        if query_schema(&self.context(), &query).is_err() {
            self.catalog.insert(&path.space, old);
            let error = SqlError::new(format!("view '{}' would reference itself", path.name));
            return Err(error.hint("create a view with another name").at(name));
        }
        Ok(())
    }

    pub(super) fn drop_relation(&mut self, drop: &Drop) -> Result<StatementResult> {
        let path = self.catalog.path(&drop.name)?;
        let kind = match (drop.temporary, drop.view) {
            (true, true) => "temporary view",
            (true, false) => "temporary table",
            (false, true) => "view",
            (false, false) => "table",
        };
        let temporary = self.catalog.get_temporary(&path).map(Relation::kind);
        match temporary.or_else(|| self.catalog.kept_kind(&path)) {
            Some(existing) if existing == kind => {
                self.catalog.remove(&path, drop.temporary);
                Ok(ok(format!("{kind} '{path}' is dropped")))
            }
            Some(existing) if drop.if_exists && !hides(existing, drop) => {
                Ok(ok(format!("there is no {kind} '{path}'")))
            }
            Some(actual) => {
                let name = &path.name;
                Err(SqlError::new(format!("'{name}' is a {actual}"))
                    .hint(format!("use DROP {} {name}", actual.to_uppercase()))
                    .at(&drop.name))
            }
            None if drop.if_exists => Ok(ok(format!("there is no {kind} '{path}'"))),
            None => self.unknown(kind, &drop.name, &path),
        }
    }

    pub(super) fn alter_table(&mut self, alter: &AlterTable) -> Result<StatementResult> {
        let path = self.catalog.path(&alter.name)?;
        let table = match self.catalog.get_kept(&path) {
            Some(Relation::Table(table)) => table,
            Some(Relation::View(_)) => {
                let error = SqlError::new(format!("'{path}' is a view"));
                return Err(error.hint("use ALTER VIEW").at(&alter.name));
            }
            None if alter.if_exists => return Ok(ok(format!("there is no table '{path}'"))),
            None if self.catalog.get_temporary(&path).is_some() => {
                let error = SqlError::new(format!("cannot alter '{path}' because it is temporary"));
                return Err(error.hint("drop it and create it again").at(&alter.name));
            }
            None => {
                self.catalog.resolve(&alter.name)?;
                return Err(SqlError::new(format!("table '{path}' does not exist")).at(&alter.name));
            }
        };
        let altered = alter::altered(table, &alter.change).map_err(|e| e.at(&alter.name))?;
        table_schema(&self.context(), &altered).map_err(|error| error.at(&alter.name))?;
        let table = Relation::Table(Box::new(altered));
        if let TableChange::Rename(to) = &alter.change {
            return self.rename(&path, to, table);
        }
        self.catalog.insert(&path.space, table);
        Ok(ok(format!("table '{path}' is altered")))
    }

    /// Within its database, as in Flink.
    fn rename(
        &mut self,
        path: &Path,
        to: &ObjectName,
        mut relation: Relation,
    ) -> Result<StatementResult> {
        let new = self.catalog.path(to)?;
        if new.space != path.space {
            let error = SqlError::new("RENAME cannot move a table or view to another database");
            return Err(error.at(to));
        }
        ddl::is_taken(&self.catalog, &new, false, to, false)?;
        // Only the session's own relation may shadow another one. A shared one would be lost.
        let taken = self.catalog.kept_kind(&new);
        if let Some(kind) = taken.filter(|_| self.catalog.is_foreign(&path.full_name())) {
            return Err(SqlError::new(format!("{kind} '{}' already exists", new.name)).at(to));
        }
        match &mut relation {
            Relation::Table(table) => table.name.clone_from(&new.name),
            Relation::View(view) => view.name.clone_from(&new.name),
        }
        self.catalog.remove(path, false);
        self.catalog.insert(&new.space, relation);
        Ok(ok(format!("'{path}' is now '{new}'")))
    }

    pub(super) fn alter_view(&mut self, alter: &AlterView) -> Result<StatementResult> {
        let path = self.catalog.path(&alter.name)?;
        let mut view = match self.catalog.get_kept(&path) {
            Some(Relation::View(view)) => view.clone(),
            Some(Relation::Table(_)) => {
                let error = SqlError::new(format!("'{path}' is a table"));
                return Err(error.hint("use ALTER TABLE").at(&alter.name));
            }
            None => {
                if self.catalog.kept_kind(&path).is_some() {
                    self.catalog.resolve(&alter.name)?;
                }
                return self.unknown("view", &alter.name, &path);
            }
        };
        if let Some(to) = &alter.rename {
            return self.rename(&path, to, Relation::View(view));
        }
        if let Some((query, text)) = &alter.query {
            query_schema(&self.context(), query)?;
            let old = Relation::View(view.clone());
            view.query.clone_from(query);
            view.text.clone_from(text);
            view.columns.clear();
            view.space = self.catalog.space().clone();
            self.replace_view(&path, old, view, &alter.name)?;
        }
        Ok(ok(format!("view '{path}' is altered")))
    }

    fn unknown(&self, kind: &str, name: &ObjectName, path: &Path) -> Result<StatementResult> {
        let all = self.catalog.relations(&path.space).into_iter();
        let known = all.filter_map(|(name, other)| (other == kind).then_some(name));
        Err(SqlError::unknown(kind, relation_name(name)?, known))
    }
}

/// Whether a temporary relation of this kind is in front of the one that a DROP means.
fn hides(kind: &str, drop: &Drop) -> bool {
    kind.starts_with("temporary") && !drop.temporary && kind.ends_with("view") == drop.view
}
