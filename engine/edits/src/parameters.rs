//! Records everything that identifies data or affects results, and that an operator's definition leaves out.
//!
//! The declarations of settings, options and fields decide what that is. Whatever lacks a declaration is recorded too, so no
//! difference goes unnoticed.

mod fields;
mod recorded;
mod reflection;
mod tables;

use std::collections::BTreeSet;

use prost::Message as _;
use weir_common::impact::{Impact, Rule};
use weir_common::settings::{self, DEAD_LETTER_TABLE, DefaultValue};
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
pub(crate) use tables::is_text_format;

/// Records the parameters of one job.
pub(crate) struct Recorder {
    job: Recorded,
    has_dead_letters: bool,
    connectors: ConnectorRegistry,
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
        for (key, value) in &graph.options {
            let declared = settings::find(key);
            if matches!(declared.map(|setting| setting.default), Some(DefaultValue::Value(default)) if value.eq_ignore_ascii_case(default))
            {
                continue;
            }
            // Operators and built-in connectors read only declared settings.
            let impact = declared.map_or(Impact::Results(Rule::UserCode), |setting| setting.impact);
            job.add(
                format!("setting '{key}'"),
                impact,
                digest(connectors.redact_option(key, value)),
            );
        }
        Ok(Self {
            job,
            has_dead_letters: DEAD_LETTER_TABLE.get(&graph.options).is_some(),
            connectors,
        })
    }

    /// Completes the definition of a stage.
    pub fn record(
        &self,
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
                "Operator.input_that_can_fail".to_owned(),
                Impact::Results(Rule::Tolerance),
                fallible_input(stage),
            );
        }
        definition.parameters = Some(own.into_all());
        let has_user_code = stage.operator.jar().is_some() || !held(stage).is_empty();
        definition.user_code_parameters = has_user_code.then(|| self.job.user_code.clone());
        let parameters = |operators: &[usize]| -> Result<v1::Parameters> {
            let mut recorded = Recorded::default();
            for index in operators {
                self.operator(flow.operator(*index), &mut recorded)?;
            }
            Ok(recorded.into_all())
        };
        for ((_, feed), stored) in stage.feeds().zip(&mut definition.feeds) {
            stored.step_parameters = feed
                .step_operators
                .chunks(1)
                .map(parameters)
                .collect::<Result<_>>()?;
            stored.parameters = Some(parameters(&feed.other_operators)?);
        }
        Ok(())
    }

    fn operator(&self, operator: &v1::Operator, recorded: &mut Recorded) -> Result<()> {
        record_fields("Operator", operator, recorded)?;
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
