//! Runs one query on one engine.

use super::duckdb::{self, DuckDb};
use super::flink::Flink;
use super::report::Measurement;
use super::script::{Input, Run, Script, Tables};
use super::side::SideTable;
use super::{Engine, Mode, Options, kafka, weir};
use crate::broker;

/// Flink rejects it, because its OVER aggregation reads rows that are updated.
const NOT_ON_FLINK: &str = "q6";

/// What the runs share: the inputs, Flink's job manager and DuckDB's copy of the events.
pub(crate) struct Engines<'a> {
    options: &'a Options,
    side: &'a SideTable,
    warm_up: Option<Input>,
    timed: Input,
    flink: Flink,
    duckdb: Option<DuckDb<'a>>,
}

impl<'a> Engines<'a> {
    pub(crate) fn new(options: &'a Options, side: &'a SideTable) -> anyhow::Result<Self> {
        let input = |events: u64| match options.mode {
            Mode::Generator => Ok(Input::generator(events)),
            Mode::Kafka | Mode::KafkaToKafka => kafka::topic_with_events(options, events),
        };
        let warm_up = (options.warm_up > 0).then(|| input(options.warm_up));
        Ok(Self {
            options,
            side,
            warm_up: warm_up.transpose()?,
            timed: input(options.events)?,
            flink: Flink::new(&options.root),
            duckdb: None,
        })
    }

    /// Whether the engine has an equivalent of the query.
    pub(crate) fn supports(&self, engine: Engine, query: &str) -> bool {
        match engine {
            Engine::Weir => true,
            Engine::Flink | Engine::FlinkHeap => query != NOT_ON_FLINK,
            Engine::Duckdb => {
                self.options.mode == Mode::Generator
                    && duckdb::query_file(&self.options.root, query).is_some()
            }
        }
    }

    pub(crate) fn measure(
        &mut self,
        engine: Engine,
        query: &str,
        script: &Script,
    ) -> anyhow::Result<Measurement> {
        match engine {
            Engine::Weir => weir::measure(&self.options.weir, &self.run(engine, script)?),
            Engine::Flink | Engine::FlinkHeap => {
                let run = self.run(engine, script)?;
                self.flink.measure(engine, &run)
            }
            Engine::Duckdb => {
                let duckdb = match self.duckdb.take() {
                    Some(duckdb) => duckdb,
                    None => DuckDb::new(self.options, &self.timed, self.side.path())?,
                };
                self.duckdb.insert(duckdb).measure(query)
            }
        }
    }

    fn run(&self, engine: Engine, script: &Script) -> anyhow::Result<Run> {
        let side = self.side.options(engine);
        let statements = |input, topic| {
            let output = (self.options.mode == Mode::KafkaToKafka).then_some(topic);
            if let Some(topic) = output {
                broker::recreate(topic, self.options.parallelism)?;
            }
            anyhow::Ok(script.statements(&Tables {
                input,
                side: &side,
                output,
            }))
        };
        let warm_up = self.warm_up.as_ref();
        let warm_up = warm_up.map(|input| statements(input, "results-of-warm-up"));
        Ok(Run {
            warm_up: warm_up.transpose()?,
            timed: statements(&self.timed, kafka::RESULTS)?,
            parallelism: self.options.parallelism,
            timeout: self.options.timeout(),
        })
    }
}
