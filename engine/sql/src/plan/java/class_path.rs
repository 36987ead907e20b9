//! Asks the session's resolver, and derives a job's Java environment from the questions.
//!
//! Like the time zone (`zone`), a statement's answers last as long as its thread. The next statement
//! asks again, because a jar may have been rebuilt.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use weir_common::settings::{
    IDLE_TIMEOUT, LEGACY_CASTS, RUNTIME_MODE, TIME_ZONE, WATERMARK_INTERVAL,
};
use weir_proto::v1::java_answer::Result as Outcome;
use weir_proto::v1::{self, java_question::Subject};

use super::HOSTED;
use crate::budget;
use crate::catalog::Catalog;
use crate::error::{Result, SqlError};
use crate::java::{JavaResolver, functions_of, question_key};
use crate::options::{SessionOptions, is_of_iceberg};

const GRAPH_VERSION: u32 = 3;
/// The cost of a new question, in steps of the planning budget.
const STEPS_PER_QUESTION: usize = 1000;
/// What Flink needs to compute a table's watermark.
const CONNECTOR_SETTINGS: [&str; 4] = [
    TIME_ZONE.key,
    WATERMARK_INTERVAL.key,
    LEGACY_CASTS.key,
    IDLE_TIMEOUT.key,
];

thread_local! {
    static KNOWN: RefCell<Known> = RefCell::default();
}

#[derive(Default)]
struct Known {
    /// With their paths, in the order of the class path.
    jars: Vec<(String, v1::Artifact)>,
    /// The installed connectors, in the order of their first use.
    connectors: Vec<String>,
    /// By [`question_key`].
    exchanges: BTreeMap<String, Exchange>,
}

#[derive(Clone)]
struct Exchange {
    resolver: Arc<dyn JavaResolver>,
    question: v1::JavaQuestion,
    answer: Result<v1::JavaAnswer>,
}

/// The Java code that a statement can use.
#[derive(Debug)]
pub(in crate::plan) struct ClassPath {
    resolver: Option<Arc<dyn JavaResolver>>,
    pub(super) paths: Vec<String>,
    /// See [`v1::JarTable::settings`].
    pub(super) settings: BTreeMap<String, String>,
    pub(super) is_batch: bool,
}

impl ClassPath {
    pub fn new(catalog: &Catalog, options: &SessionOptions) -> Self {
        // Flink's default is the zone of the JVM.
        let mut settings = BTreeMap::from([(TIME_ZONE.key.to_owned(), "UTC".to_owned())]);
        for (key, value) in options.iter() {
            if CONNECTOR_SETTINGS.contains(&key) || is_of_iceberg(key) {
                settings.insert(key.to_owned(), value.to_owned());
            }
        }
        if options.is_batch() {
            settings.insert(RUNTIME_MODE.key.to_owned(), "batch".to_owned());
        }
        Self {
            resolver: catalog.functions().java_resolver.clone(),
            paths: catalog.functions().jars(options),
            settings,
            is_batch: options.is_batch(),
        }
    }

    pub(super) fn can_ask(&self) -> bool {
        self.resolver.is_some()
    }

    fn resolver(&self) -> Result<&Arc<dyn JavaResolver>> {
        let resolver = self.resolver.as_ref();
        resolver.ok_or_else(|| SqlError::refusing("this session cannot run Java natively"))
    }

    pub(super) fn jars(&self) -> Result<Vec<v1::Artifact>> {
        self.paths.iter().map(|path| self.jar(path)).collect()
    }

    fn jar(&self, path: &str) -> Result<v1::Artifact> {
        budget::spend(self.paths.len())?;
        let found =
            KNOWN.with_borrow(|known| known.jars.iter().find(|(other, _)| other == path).cloned());
        if let Some((_, jar)) = found {
            return Ok(jar);
        }
        let jar = self.resolver()?.jar(path)?;
        KNOWN.with_borrow_mut(|known| known.jars.push((path.to_owned(), jar.clone())));
        Ok(jar)
    }

    /// A signature or a description. `installed` is the connector that the subject needs.
    pub(super) fn ask(&self, subject: Subject, installed: Option<&str>) -> Result<Option<Outcome>> {
        let installed = installed.map(str::to_owned);
        let connector = KNOWN.with_borrow_mut(|known| {
            let added = installed
                .clone()
                .filter(|name| !known.connectors.contains(name));
            known.connectors.extend(added);
            // Any connector of the job selects the job's Flink version.
            installed.or_else(|| known.connectors.first().cloned())
        });
        let question = v1::JavaQuestion {
            environment: Some(v1::JavaEnvironment {
                jars: self.jars()?,
                connectors: Vec::from_iter(connector),
                ..Default::default()
            }),
            subject: Some(subject),
        };
        outcome(ask_once(self.resolver()?, question)?)
    }
}

fn ask_once(
    resolver: &Arc<dyn JavaResolver>,
    question: v1::JavaQuestion,
) -> Result<v1::JavaAnswer> {
    let key = question_key(&question);
    let found = KNOWN.with_borrow(|known| Some(known.exchanges.get(&key)?.answer.clone()));
    if let Some(answer) = found {
        return answer;
    }
    budget::spend(STEPS_PER_QUESTION)?;
    let answer = resolver.ask(&question);
    let exchange = Exchange {
        resolver: Arc::clone(resolver),
        question,
        answer: answer.clone(),
    };
    KNOWN.with_borrow_mut(|known| known.exchanges.insert(key, exchange));
    answer
}

fn outcome(answer: v1::JavaAnswer) -> Result<Option<Outcome>> {
    match answer.result {
        Some(Outcome::Mistake(message)) => Err(SqlError::new(message)),
        Some(Outcome::NeedsFlink(reason)) => Err(SqlError::refusing(reason).hint(HOSTED)),
        other => Ok(other),
    }
}

/// Sets the class path of a job that has Java functions or connector jars.
pub(in crate::plan) fn add_environment(graph: &mut v1::JobGraph) -> Result<()> {
    if functions_of(graph).next().is_none() && graph.jars().next().is_none() {
        return Ok(());
    }
    let mut environment = KNOWN.with_borrow(|known| v1::JavaEnvironment {
        jars: known.jars.iter().map(|(_, jar)| jar.clone()).collect(),
        connectors: known.connectors.clone(),
        ..Default::default()
    });
    environment.flink_version = flink_version(environment.connectors.first())?;
    graph.java = Some(Box::new(environment));
    graph.format_version = graph.format_version.max(GRAPH_VERSION);
    Ok(())
}

/// An installed connector decides. Answers that another version gave before the planner reached
/// that connector must hold for its version too.
fn flink_version(connector: Option<&String>) -> Result<String> {
    let mut exchanges: Vec<Exchange> =
        KNOWN.with_borrow(|known| known.exchanges.values().cloned().collect());
    exchanges.sort_by_key(|exchange| {
        let environment = exchange.question.environment.as_ref();
        environment.is_none_or(|environment| environment.connectors.is_empty())
    });
    let mut chosen: Option<String> = None;
    for Exchange {
        resolver,
        mut question,
        answer,
    } in exchanges
    {
        let answer = answer?;
        let version = chosen.get_or_insert_with(|| answer.flink_version.clone());
        if answer.flink_version == *version {
            continue;
        }
        question.environment.get_or_insert_default().connectors =
            Vec::from_iter(connector.cloned());
        let repeated = ask_once(&resolver, question)?;
        if repeated.flink_version != *version || outcome(repeated)? != answer.result {
            return Err(SqlError::new(format!(
                "the job's jars and connectors select both Flink {version} and Flink {}",
                answer.flink_version
            ))
            .hint("choose one with --flink or the application's `flink_version`"));
        }
    }
    Ok(chosen.unwrap_or_default())
}
