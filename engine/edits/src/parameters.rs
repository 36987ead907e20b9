//! Collects everything that identifies data or affects results, and that is no part of a definition or a subject.
//!
//! The declarations of settings, options and fields decide what that is. Whatever lacks a declaration is collected too, so no
//! difference goes unnoticed.

mod fields;
mod reflection;
mod tables;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use weir_common::impact::{Impact, Rule};
use weir_common::settings::{self, DEAD_LETTER_TABLE, DefaultValue};
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::decoding;
use crate::definition::{Definition, digest};
use crate::flow::Flow;
use crate::functions::held;
use crate::stage::Stage;
pub use fields::field_impact;
pub(crate) use reflection::computation;
use reflection::record_fields;
pub(crate) use tables::{REQUIRED_COLUMNS, is_text_format};
pub(crate) use values::{Parameter, Parameters};

/// The parameter that operators have only in a job with a dead-letter table.
pub(crate) const FALLIBLE_INPUT: &str = "Operator.input_that_can_fail";

/// The parameters of a job and its operators.
pub(crate) struct JobParameters {
    general: Parameters,
    /// Those that only user-defined functions and connector jars see.
    user_code: Parameters,
    has_dead_letters: bool,
    /// By position in the flow.
    operators: Vec<Parameters>,
}

impl JobParameters {
    /// The graph is [masked](crate::stored::masked).
    pub fn new(
        graph: &v1::JobGraph,
        flow: &Flow<'_>,
        connectors: ConnectorRegistry,
    ) -> Result<Self> {
        let mut job = Parameters::default();
        let outline = v1::JobGraph {
            vertices: Vec::new(),
            edges: Vec::new(),
            ..graph.clone()
        };
        record_fields("JobGraph", &outline, &mut job)?;
        record_settings(&graph.options, &mut job);
        let (user_code, general) = (job.0.into_iter())
            .partition(|(_, parameter)| parameter.impact.rule() == Some(Rule::UserCode));
        let operators = flow.indexes().map(|at| of_operator(flow, at, connectors));
        Ok(Self {
            general: Parameters(general),
            user_code: Parameters(user_code),
            has_dead_letters: DEAD_LETTER_TABLE.get(&graph.options).is_some(),
            operators: operators.collect::<Result<_>>()?,
        })
    }

    /// Those of a source include the job's.
    pub fn of_stage(&self, stage: &Stage<'_>) -> Parameters {
        let mut own = self.of_path(&[stage.index]);
        if matches!(stage.kind, Kind::Source(_)) {
            own.0.extend(self.general.0.clone());
        }
        if self.has_dead_letters {
            let impact = Impact::Results(Rule::Tolerance);
            own.add(FALLIBLE_INPUT, impact, fallible_input(stage));
        }
        own
    }

    /// `None` if the stage holds no results of user code.
    pub fn of_user_code(&self, stage: &Stage<'_>) -> Option<&Parameters> {
        (stage.operator.jar().is_some() || !held(stage).is_empty()).then_some(&self.user_code)
    }

    pub fn of_path(&self, operators: &[usize]) -> Parameters {
        let mut all = Parameters::default();
        for (name, parameter) in operators.iter().flat_map(|index| &self.operators[*index].0) {
            (all.0.entry(name.clone()))
                .and_modify(|known| known.values.extend_from_slice(&parameter.values))
                .or_insert_with(|| parameter.clone());
        }
        all
    }
}

fn of_operator(flow: &Flow<'_>, at: usize, connectors: ConnectorRegistry) -> Result<Parameters> {
    let (operator, mut own) = (flow.operator(at), Parameters::default());
    record_fields("Operator", operator, &mut own)?;
    if let Some(table) = operator.jar().and_then(|jar| jar.table.as_ref()) {
        record_settings(&table.settings, &mut own);
    }
    let functions = operator.kind.iter().flat_map(Kind::python_functions);
    for function in functions.filter(|function| function.fingerprint.is_empty()) {
        let name = format!("the code of function '{}'", function.name);
        let code = function.encode_to_vec();
        own.add(name, Impact::Results(Rule::FromNowOn), code);
    }
    match &operator.kind {
        Some(Kind::Source(source)) => tables::source(source, connectors, &mut own)?,
        Some(Kind::Sink(sink)) => tables::sink(sink, connectors, &mut own)?,
        Some(Kind::LookupJoin(v1::LookupJoin {
            table: Some(table), ..
        })) => tables::lookup(table, connectors, &mut own)?,
        // TO_CHANGELOG shows whether mini-batches have merged the changes before it.
        Some(Kind::ChangelogConversion(spec)) if !spec.from_codes => {
            let mut before = flow
                .indexes()
                .filter(|it| flow.consumers(*it).contains(&at));
            let sees_all = before.any(|it| flow.operator(it).every_change);
            own.add("mini-batching", Impact::Results(Rule::FromNowOn), sees_all);
        }
        _ => {}
    }
    Ok(own)
}

fn record_settings(values: &BTreeMap<String, String>, recorded: &mut Parameters) {
    for (key, value) in values {
        let declared = settings::find(key);
        let default = declared.map(|setting| setting.default);
        if matches!(default, Some(DefaultValue::Value(default)) if value.eq_ignore_ascii_case(default))
        {
            continue;
        }
        // Operators and built-in connectors read only declared settings.
        let impact = declared.map_or(Impact::Results(Rule::UserCode), |setting| setting.impact);
        recorded.add(format!("setting '{key}'"), impact, value);
    }
}

/// With a dead-letter table, every column that is decoded or computed decides which rows remain, also one that no result needs.
fn fallible_input(stage: &Stage<'_>) -> u128 {
    let sources = (stage.inputs.iter()).filter(|_| matches!(stage.kind, Kind::Source(_)));
    let computed = stage.feeds().flat_map(|(_, feed)| {
        // A row that fails an attempted condition is set aside by its check instead.
        let selectors = feed.selectors().map(Definition::attempted);
        feed.columns.iter().chain(selectors)
    });
    let schemas = sources.clone().map(|input| &input.schema);
    let required = Vec::from_iter(schemas.map(|schema| decoding::required(schema)));
    let values = sources.flat_map(|input| &input.columns).chain(computed);
    digest(&(BTreeSet::from_iter(values.map(Definition::exact)), required))
}
