//! The sink operator, and the exchange in front of it.

use weir_dataflow::schema::encode_schema;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::identity::meaning;
use super::{KeyedShuffle, Lowering, bridge, encode, exchange, forward, own_parallelism};
use crate::error::Result;
use crate::rel::operator::{Node, NodeId};
use crate::rel::sink::SinkPlan;
use crate::rel::table::read_schema;

impl Lowering<'_> {
    /// The operators of one INSERT.
    pub(super) fn sink(&mut self, plan: &SinkPlan) -> Result<()> {
        let inputs = self.lower(&plan.rel)?;
        let not_null = plan
            .columns
            .iter()
            .zip(&plan.rel.columns)
            .enumerate()
            .filter(|(_, ((wanted, _), given))| !wanted.field.nullable && given.field.nullable);
        let sink = v1::Sink {
            table: plan.table.clone(),
            connector: plan.connector.clone(),
            options: plan.options.clone(),
            schema: encode_schema(&read_schema(&plan.columns)),
            primary_key: encode::indexes(&plan.primary_key),
            not_null: not_null
                .map(|(position, _)| encode::index(position))
                .collect(),
            drop_null_rows: self.settings.drop_null_rows,
            length_enforcer: self.settings.length_enforcer.into(),
            nested_enforcer: self.settings.nested_enforcer.into(),
            jar: None,
            unique_key: plan.unique_key().map(|key| v1::sink::Key {
                columns: encode::indexes(&key),
            }),
        };
        let own_parallelism = own_parallelism(&plan.options, "sink.parallelism");
        let (inputs, single) = match &plan.gathered_by {
            Some(keys) => {
                let keys = encode::indexes(keys);
                (exchange(&inputs, 0, &keys), keys.is_empty())
            }
            None if self.shuffles_by_key(plan, own_parallelism, &inputs) => {
                let key = encode::indexes(&plan.primary_key);
                (exchange(&inputs, 0, &key), false)
            }
            None if own_parallelism.is_none() => (forward(&inputs), self.are_single(&inputs)),
            None => (forward(&inputs), false),
        };
        let meaning = meaning::table(&plan.table, &plan.connector);
        let mut node = Node {
            bounded: inputs.iter().all(|input| self.nodes[input.from].bounded),
            inputs,
            single,
            own_parallelism,
            updating: plan.rel.updating,
            ..Node::new(Kind::Sink(sink), format!("Sink: {}", plan.table), meaning)
        };
        if let Some(jar) = &plan.jar {
            bridge::attach(&mut node, jar.clone());
        } else if plan.connector == crate::catalog::iceberg::ICEBERG && plan.is_keyed() {
            // Earlier releases wrote upserts with the jar, and only the UID shows that their query is unchanged.
            node.meaning.push_str(meaning::IN_JAR);
        }
        // Two equal INSERTs write their rows twice, so their sinks are not shared.
        self.nodes.push(node);
        Ok(())
    }

    /// Between two numbers of subtasks, the rows of a key keep their order only if they are partitioned by it.
    fn shuffles_by_key(
        &self,
        plan: &SinkPlan,
        own_parallelism: Option<u32>,
        inputs: &[NodeId],
    ) -> bool {
        let is_rebalanced = |input: &NodeId| {
            let input = &self.nodes[*input];
            let is_spread = input.single && !self.are_single(inputs);
            own_parallelism.is_some() || input.own_parallelism.is_some() || is_spread
        };
        !plan.primary_key.is_empty()
            && match self.settings.keyed_shuffle {
                KeyedShuffle::None => plan.rel.updating && own_parallelism.is_some(),
                KeyedShuffle::Auto => inputs.iter().any(is_rebalanced),
                KeyedShuffle::Force => true,
            }
    }
}
