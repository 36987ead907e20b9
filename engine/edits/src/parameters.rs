//! Records everything that identifies data or affects results, and that an operator's definition leaves out.
//!
//! The declarations of settings, options and fields decide what that is. Whatever lacks a declaration is recorded too, so no
//! difference goes unnoticed.

mod fields;
mod recorded;
mod reflection;
mod settings;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use weir_common::impact::{Impact, Rule};
use weir_common::settings::DEAD_LETTER_TABLE;
use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_layout::types::sql_type;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::definition::{named, of_expression};
use crate::flow::Flow;
use crate::functions::held;
use crate::stage::Stage;
pub use fields::field_impact;
use recorded::{Recorded, digest};
use reflection::record_fields;
use settings::record_settings;
pub(crate) use tables::is_text_format;

/// The parameter that operators have only in a job with a dead-letter table.
pub(crate) const FALLIBLE_INPUT: &str = "Operator.input_that_can_fail";

/// Records the parameters of one job.
pub(crate) struct Recorder {
    job: Recorded,
    has_dead_letters: bool,
    connectors: ConnectorRegistry,
    /// By position in the flow. An operator without state can be on many paths.
    passed: BTreeMap<usize, v1::Parameters>,
}

impl Recorder {
    pub fn new(graph: &v1::JobGraph, connectors: ConnectorRegistry) -> Result<Self> {
        let mut job = Recorded::default();
        let outline = v1::JobGraph {
            vertices: Vec::new(),
            edges: Vec::new(),
            ..graph.clone()
        };
        record_fields("JobGraph", &outline, &mut job)?;
        record_settings(&graph.options, connectors, &mut job);
        Ok(Self {
            job,
            has_dead_letters: DEAD_LETTER_TABLE.get(&graph.options).is_some(),
            connectors,
            passed: BTreeMap::new(),
        })
    }

    /// Completes the definition of a stage.
    pub fn record(
        &mut self,
        stage: &Stage<'_>,
        flow: &Flow<'_>,
        definition: &mut v1::OperatorDefinition,
    ) -> Result<()> {
        let mut own = Recorded::default();
        self.operator(stage.operator, &mut own)?;
        if matches!(stage.kind, Kind::Source(_)) {
            own.general.by_name.extend(self.job.general.by_name.clone());
        }
        if self.has_dead_letters {
            own.add(
                FALLIBLE_INPUT.to_owned(),
                Impact::Results(Rule::Tolerance),
                fallible_input(stage),
            );
        }
        definition.parameters = Some(own.into_all());
        let has_user_code = stage.operator.jar().is_some() || !held(stage).is_empty();
        definition.user_code_parameters = has_user_code.then(|| self.job.user_code.clone());
        for ((_, feed), stored) in stage.feeds().zip(&mut definition.feeds) {
            let steps = feed
                .step_operators
                .chunks(1)
                .map(|step| self.of_path(step, flow));
            stored.step_parameters = steps.collect::<Result<_>>()?;
            stored.parameters = Some(self.of_path(&feed.other_operators, flow)?);
        }
        Ok(())
    }

    fn of_path(&mut self, operators: &[usize], flow: &Flow<'_>) -> Result<v1::Parameters> {
        let mut all = v1::Parameters::default();
        for index in operators {
            if !self.passed.contains_key(index) {
                let mut recorded = Recorded::default();
                self.operator(flow.operator(*index), &mut recorded)?;
                self.passed.insert(*index, recorded.into_all());
            }
            for (name, parameter) in &self.passed[index].by_name {
                let entry = all.by_name.entry(name.clone());
                entry
                    .and_modify(|known| known.values.extend_from_slice(&parameter.values))
                    .or_insert_with(|| parameter.clone());
            }
        }
        Ok(all)
    }

    fn operator(&self, operator: &v1::Operator, recorded: &mut Recorded) -> Result<()> {
        record_fields("Operator", operator, recorded)?;
        if let Some(table) = operator.jar().and_then(|jar| jar.table.as_ref()) {
            record_settings(&table.settings, self.connectors, recorded);
        }
        let functions = operator.kind.iter().flat_map(Kind::python_functions);
        for function in functions.filter(|function| function.fingerprint.is_empty()) {
            let name = format!("the code of function '{}'", function.name);
            recorded.add(
                name,
                Impact::Results(Rule::FromNowOn),
                digest(function.encode_to_vec()),
            );
        }
        match &operator.kind {
            Some(Kind::Source(source)) => tables::source(source, self.connectors, recorded),
            Some(Kind::Sink(sink)) => tables::sink(sink, self.connectors, recorded),
            Some(Kind::LookupJoin(v1::LookupJoin {
                table: Some(table), ..
            })) => tables::lookup(table, self.connectors, recorded),
            Some(Kind::MatchRecognize(spec)) => {
                let values =
                    Vec::from_iter((0..spec.values.len()).map(|at| named(&format!("${at}"))));
                for variable in &spec.pattern {
                    let condition = of_expression(variable.condition.as_ref(), &values);
                    recorded.add(
                        "PatternVariable.condition".to_owned(),
                        Impact::UNKNOWN,
                        digest(condition.text()),
                    );
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// With a dead-letter table, every column that is decoded or computed decides which rows remain, also one that no result needs.
fn fallible_input(stage: &Stage<'_>) -> String {
    let mut parts = BTreeSet::new();
    if matches!(stage.kind, Kind::Source(_)) {
        let fields = stage.inputs.iter().flat_map(|input| &input.fields);
        parts.extend(fields.map(|field| format!("{} {}", field.name(), sql_type(field))));
    }
    let values = stage
        .feeds()
        .flat_map(|(_, feed)| feed.columns.iter().chain(feed.selectors()));
    parts.extend(values.filter_map(|value| Some(value.literal.as_ref()?.to_string())));
    digest(Vec::from_iter(parts).join("\n"))
}
