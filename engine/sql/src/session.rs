//! One user's session: tables, views and settings, and what each statement does to them.

mod browse;
mod functions;
mod java;
mod relations;
mod remote;
mod replacement;
mod result_types;
pub(crate) mod show;

use std::collections::BTreeMap;

use sqlparser::tokenizer::Location;
use weir_common::local_paths::LocalPaths;
use weir_common::settings::{FORCE_RECOMPILE, PARALLELISM, RESTORE_PATH};
use weir_connectors_api::ConnectorRegistry;
use weir_job::validate::NAME_BYTES_MAX;
use weir_proto::v1::{BatchPlan, CatalogChange, JobGraph};
use weir_upgrade::EARLIER_BATCH_PLANS;

use crate::bind::functions::function_names;
use crate::budget::{self, Budget};
use crate::catalog::{Catalog, Path, Relation, SharedCatalog, iceberg, spaces};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::options::{SessionOptions, unknown_key};
use crate::plan::job::{with_environment, with_settings};
use crate::plan::merged::plan_merged;
use crate::plan::schema::query_schema;
use crate::plan::{self, PlannedQuery, ctas};
use crate::rel::final_rows;
use crate::statement::{CompilePlan, Insert, JobStatement, PlanFile, Spanned, Statement};
use crate::{graph_tables, plan_file, stack};

/// What a session starts with.
#[derive(Debug, Clone)]
pub struct SessionDefaults {
    /// The connectors that tables can name.
    pub connectors: ConnectorRegistry,
    /// Parallelism of jobs, if 'parallelism.default' is not among the options; 0 is 1.
    pub default_parallelism: u32,
    /// Settings under Flink's keys, in place of Flink's defaults.
    pub options: BTreeMap<String, String>,
}

impl SessionDefaults {
    /// Flink's defaults.
    pub fn new(connectors: ConnectorRegistry) -> Self {
        Self {
            connectors,
            default_parallelism: 0,
            options: BTreeMap::new(),
        }
    }
}

/// What a statement gives. Those with a job do nothing yet: the caller runs it, before the next statement if it is to see its effects.
#[derive(Debug, Clone)]
pub enum StatementResult {
    /// Done; with a word for a person.
    Ok(String),
    /// A small table, for SHOW and its like.
    Rows {
        /// Names of the columns.
        columns: Vec<String>,
        /// The column that is BOOLEAN, with TRUE and FALSE in its cells; all others are STRING.
        boolean: Option<usize>,
        /// One cell a column; `None` is NULL.
        rows: Vec<Vec<Option<String>>>,
    },
    /// INSERT or STATEMENT SET
    Job(PlannedJob),
    /// A bare query.
    Query(PlannedQuery),
    /// What is to be done with the jobs of the cluster.
    Jobs(JobStatement),
}

/// A job that writes into tables.
#[derive(Debug, Clone)]
pub struct PlannedJob {
    /// What to submit.
    pub graph: JobGraph,
    /// To submit in turn, as long as the snapshot that a batch job starts from needs an earlier plan.
    pub earlier_graphs: Vec<JobGraph>,
    /// The graph's name.
    pub name: String,
    /// Which statement it is.
    pub kind: JobKind,
}

/// Which statement made a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobKind {
    Insert,
    /// EXECUTE STATEMENT SET
    StatementSet,
    /// EXECUTE PLAN
    Plan,
}

/// The result of [`Session::names`].
#[derive(Debug, Clone, Default)]
pub struct SessionNames {
    /// Column names by table or view.
    pub tables: BTreeMap<String, Vec<String>>,
    /// Built-in and user-defined functions, in lower case.
    pub functions: Vec<String>,
}

/// Tables, views and settings. Statements are executed one after the other.
#[derive(Debug, Clone)]
pub struct Session {
    catalog: Catalog,
    options: SessionOptions,
    /// `--parallelism`, to report a setting that overrides it; 0 if it was not given.
    requested_parallelism: u32,
    budget: Budget,
    local_paths: LocalPaths,
    warnings: Vec<String>,
    catalog_changes: Vec<CatalogChange>,
}

impl Session {
    /// An empty one.
    ///
    /// # Errors
    /// An option that there is not, or a value that it does not take.
    pub fn new(defaults: SessionDefaults) -> Result<Self> {
        let mut options = defaults.options;
        if defaults.default_parallelism > 0 {
            options
                .entry(PARALLELISM.key.to_owned())
                .or_insert_with(|| defaults.default_parallelism.to_string());
        }
        Ok(Self {
            catalog: Catalog::new(defaults.connectors),
            options: SessionOptions::with_defaults(&options)?,
            requested_parallelism: defaults.default_parallelism,
            budget: Budget::interactive(),
            local_paths: LocalPaths::default(),
            warnings: Vec::new(),
            catalog_changes: Vec::new(),
        })
    }

    /// The warnings of the statements since the last call. Those about a job are in its graph.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Adds a warning for [`Self::take_warnings`].
    pub fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// For a client that sorts results: queries get their [`PlannedQuery::order`], with extra columns for sort keys that they do not select.
    pub fn expose_result_order(&mut self) {
        self.options.exposes_result_order = true;
    }

    pub(crate) fn use_batch_plan(&mut self, plan: BatchPlan) {
        self.options.batch_plan = plan;
    }

    /// The tables and views.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The settings.
    pub fn options(&self) -> &SessionOptions {
        &self.options
    }

    /// The names that a statement can refer to in the current database, for completion.
    pub fn names(&self) -> SessionNames {
        let space = self.catalog.space();
        let columns = |context: &PlanContext<'_>, name: &str| {
            Ok(match self.catalog.get(&Path::new(space.clone(), name)) {
                None => Vec::new(),
                Some(Relation::Table(table)) => {
                    table.columns.iter().map(|c| c.name.clone()).collect()
                }
                Some(Relation::View(view)) if !view.columns.is_empty() => view.columns.clone(),
                Some(Relation::View(view)) => {
                    let schema = query_schema(context, &view.query)?;
                    schema.into_iter().map(|column| column.name).collect()
                }
            })
        };
        let tables = || {
            let context = self.context();
            let table = |name: &str| {
                // A view over a dropped table has no columns to offer.
                let columns = Budget::interactive().apply(|| columns(&context, name));
                (name.to_owned(), columns.unwrap_or_default())
            };
            BTreeMap::from_iter(self.catalog.relations(space).into_keys().map(table))
        };
        let mut functions = function_names();
        functions.extend(self.catalog.function_names(space).map(str::to_owned));
        SessionNames {
            tables: stack::with_large(tables).unwrap_or_default(),
            functions,
        }
    }

    /// Makes a revision of the shared catalog visible. The first call must precede all definitions.
    pub fn use_shared_catalog(&mut self, shared: SharedCatalog) {
        self.catalog.rebase(shared);
    }

    /// What the last statement asks to change in the shared catalog. Unless a later revision has
    /// these changes, they apply only to this session.
    pub fn take_catalog_changes(&mut self) -> Vec<CatalogChange> {
        std::mem::take(&mut self.catalog_changes)
    }

    /// Ends a script: from now on, the session sees other clients' changes even to the shared
    /// definitions that it has created itself.
    pub fn follow_shared_catalog(&mut self) {
        self.catalog.release_created();
    }

    /// Does what a statement says, up to running its job.
    ///
    /// # Errors
    /// What is wrong with it, with its place in the script. The session is then as before.
    pub fn execute(&mut self, statement: &Spanned) -> Result<StatementResult> {
        let mut result = self.run(statement, |session| {
            session.execute_here(&statement.statement)
        })?;
        if let StatementResult::Job(PlannedJob { graph, .. })
        | StatementResult::Query(PlannedQuery { graph, .. }) = &mut result
        {
            self.add_warnings(graph);
        }
        Ok(result)
    }

    /// Like [`Self::execute`], but returns the INSERTs of the statement instead of planning them.
    pub(crate) fn execute_or_defer(&mut self, statement: &Spanned) -> Result<Vec<Insert>> {
        self.run(statement, |session| match &statement.statement {
            Statement::Insert(insert) => Ok(vec![insert.clone()]),
            Statement::StatementSet(inserts) => Ok(inserts.clone()),
            Statement::CreateTable(create) if create.query.is_some() => {
                let (catalog, insert) = ctas::plan(&session.context(), create)?;
                session.catalog = catalog;
                Ok(vec![insert])
            }
            other => session.execute_here(other).map(|_| Vec::new()),
        })
    }

    /// Plans deferred INSERTs as one job with these settings.
    pub(crate) fn plan_together(
        &mut self,
        options: SessionOptions,
        statements: &[(Catalog, Vec<Insert>)],
    ) -> Result<JobGraph> {
        self.options = options;
        let all = statements.iter();
        let name = self.job_name(all.map(|(catalog, inserts)| (catalog, &inserts[..])));
        let plan = || plan_merged(&self.context(), statements, &name);
        let mut graph = stack::with_large(|| self.budget.clone().apply(plan))??;
        self.add_warnings(&mut graph);
        Ok(graph)
    }

    fn run<T: Send>(
        &mut self,
        statement: &Spanned,
        work: impl FnOnce(&mut Self) -> Result<T> + Send,
    ) -> Result<T> {
        let session = &mut *self;
        let result = stack::with_large(|| {
            let warning = iceberg::check_statement(&session.catalog, &statement.statement)?;
            let targets = session.catalog.targets(&statement.statement);
            let before = session.catalog.undo_point(&targets);
            let replaced = targets.iter().find_map(|target| target.replaced());
            let mut budget = session.budget.clone();
            let result = budget.apply(|| work(session));
            session.budget = budget;
            let result = result?;
            let effect = session.catalog.record(targets).and_then(|effect| {
                if let (Some(_), Some(path), [_, ..]) = (&before, replaced, &*effect.changes) {
                    session.check_replacement(&path, &effect.changes)?;
                }
                Ok(effect)
            });
            if let (Err(_), Some(before)) = (&effect, before) {
                session.catalog = before;
            }
            let effect = effect?;
            session.catalog_changes = effect.changes;
            session.warnings.extend(warning);
            session.warnings.extend(effect.warning);
            Ok(result)
        });
        result
            .flatten()
            .map_err(|error| error.at_location(statement.start))
    }

    fn context(&self) -> PlanContext<'_> {
        PlanContext::new(&self.catalog, &self.options, &self.local_paths)
    }

    fn add_warnings(&self, graph: &mut JobGraph) {
        let options = &self.options;
        let mut warnings =
            Vec::from_iter(options.overrides_parallelism(self.requested_parallelism));
        warnings.extend(graph_tables::stalled_watermarks(graph));
        warnings.extend(self.unused_jars(graph));
        graph.warnings.extend(warnings);
    }

    fn execute_here(&mut self, statement: &Statement) -> Result<StatementResult> {
        match statement {
            Statement::CreateTable(create) => self.create_table(create),
            Statement::CreateView(create) => self.create_view(create),
            Statement::Drop(drop) => self.drop_relation(drop),
            Statement::CreateFunction(create) => self.create_function(create),
            Statement::DropFunction(drop) => self.drop_function(drop),
            Statement::Show(what) => show::show(&self.context(), what),
            Statement::AlterTable(alter) => self.alter_table(alter),
            Statement::AlterView(alter) => self.alter_view(alter),
            Statement::Space(change) => {
                let message = spaces::change(&mut self.catalog, change)?;
                self.catalog.drop_orphaned_functions();
                Ok(ok(message))
            }
            Statement::DescribeCatalog(name, extended) => {
                let rows = spaces::describe(&self.catalog, name, *extended)?;
                Ok(StatementResult::Rows {
                    columns: ["info name", "info value"].map(str::to_owned).into(),
                    boolean: None,
                    rows,
                })
            }
            Statement::Describe(name) => show::describe(&self.context(), name, None),
            Statement::Explain(explain) => {
                let text = plan::explain(&self.context(), explain)?;
                Ok(show::one_cell("result", text))
            }
            Statement::ShowSettings => Ok(show::settings(&self.catalog, &self.options)),
            Statement::Set {
                key,
                value,
                location,
            } => self.set(key, value, *location),
            Statement::Reset(None) => {
                self.options.reset_all();
                Ok(ok("all options are reset"))
            }
            Statement::Reset(Some((key, location))) => {
                let result = self.options.reset(key);
                result.map_err(|error| error.at_location(*location))?;
                Ok(ok(format!("'{key}' is reset")))
            }
            Statement::Use { catalog, database } => {
                spaces::use_(&mut self.catalog, catalog.as_ref(), database.as_ref()).map(ok)
            }
            Statement::Jobs(jobs) => Ok(StatementResult::Jobs(jobs.clone())),
            Statement::AddJar(path) => self.add_jar(path).map(ok),
            Statement::RemoveJar(path) => self.remove_jar(path).map(ok),
            Statement::Insert(insert) => self.job(std::slice::from_ref(insert), JobKind::Insert),
            Statement::StatementSet(inserts) => self.job(inserts, JobKind::StatementSet),
            Statement::CompilePlan(compile) => self.compile_plan(compile),
            Statement::ExecutePlan(file) => self.execute_plan(file),
            Statement::Query(query) => {
                plan::plan_query(&self.context(), query).map(StatementResult::Query)
            }
        }
    }

    fn set(&mut self, key: &str, value: &str, location: Location) -> Result<StatementResult> {
        if let Some(error) = unknown_key(key) {
            return Err(error.at_location(location));
        }
        let checked = java::check_planner(key, value);
        let result = checked.and_then(|()| self.options.set(key, value));
        result.map_err(|error| error.at_location(location))?;
        Ok(ok(format!("'{key}' is set")))
    }

    fn job(&self, inserts: &[Insert], kind: JobKind) -> Result<StatementResult> {
        self.job_in(&self.context(), inserts, kind)
    }

    fn job_in(
        &self,
        context: &PlanContext<'_>,
        inserts: &[Insert],
        kind: JobKind,
    ) -> Result<StatementResult> {
        let name = self.job_name([(context.catalog, inserts)]);
        let graph = plan::plan_insert(context, inserts, &name)?;
        let plan_with = |batch_plan| {
            let mut options = context.options.clone();
            options.batch_plan = batch_plan;
            let context = PlanContext {
                options: &options,
                has_uncounted_subquery: Default::default(),
                ..context.clone()
            };
            plan::plan_insert(&context, inserts, &name).ok()
        };
        let mut earlier_graphs = Vec::new();
        let was_other = final_rows::is_required(context.options)
            || graph.has_interval_subquery()
            || graph.has_uncounted_subquery;
        if was_other && context.options.get(RESTORE_PATH.key).is_some() {
            earlier_graphs.extend(EARLIER_BATCH_PLANS.into_iter().filter_map(plan_with));
        }
        Ok(StatementResult::Job(PlannedJob {
            graph,
            earlier_graphs,
            name,
            kind,
        }))
    }

    fn compile_plan(&self, compile: &CompilePlan) -> Result<StatementResult> {
        let file = &compile.file;
        let exists = plan_file::path(file)?.exists();
        if exists && !self.options.value(&FORCE_RECOMPILE) {
            if compile.execute {
                return self.execute_plan(file);
            }
            if compile.if_not_exists {
                return Ok(ok(format!("the plan '{}' exists already", file.path)));
            }
            let error = SqlError::new(format!("plan file '{}' already exists", file.path));
            return Err(error
                .hint("add IF NOT EXISTS, remove the file, or SET 'table.plan.force-recompile' = 'true'")
                .at_location(file.location));
        }
        let name = self.job_name([(&self.catalog, &compile.inserts[..])]);
        let graph = plan::plan_insert(&self.context(), &compile.inserts, &name)?;
        budget::check()?;
        plan_file::write(file, graph)?;
        match compile.execute {
            // What runs is what was written.
            true => self.execute_plan(file),
            false => Ok(ok(format!("the plan is in '{}'", file.path))),
        }
    }

    fn execute_plan(&self, file: &PlanFile) -> Result<StatementResult> {
        let compiled = plan_file::read(file)?;
        if compiled.java.is_some() {
            return Err(plan_file::with_java());
        }
        plan_file::check_dead_letters(file, &compiled, &self.options)?;
        let name = self.options.pipeline_name();
        let name = name.unwrap_or(&compiled.name).to_owned();
        let compiled = with_environment(&self.context(), compiled)?;
        Ok(StatementResult::Job(PlannedJob {
            earlier_graphs: Vec::new(),
            graph: with_settings(compiled, &self.options, &name)?,
            name,
            kind: JobKind::Plan,
        }))
    }

    /// 'pipeline.name', or Flink's: "insert-into_default_catalog.default_database.t". One that would be refused is shortened.
    fn job_name<'a>(
        &self,
        statements: impl IntoIterator<Item = (&'a Catalog, &'a [Insert])>,
    ) -> String {
        if let Some(name) = self.options.pipeline_name() {
            return name.to_owned();
        }
        let targets = statements.into_iter().flat_map(|(catalog, inserts)| {
            inserts.iter().map(move |insert| {
                let target = catalog.path(&insert.target);
                target.map_or_else(|_| String::new(), |path| path.to_string())
            })
        });
        let targets = Vec::from_iter(targets);
        let name = format!("insert-into_{}", targets.join(","));
        if name.len() <= NAME_BYTES_MAX {
            return name;
        }
        format!("{name:.100}... ({} INSERTs)", targets.len())
    }
}

fn ok(message: impl Into<String>) -> StatementResult {
    StatementResult::Ok(message.into())
}
