//! The `execute`, `inline` and `register_function` requests.

use serde_json::{Value, json};
use weir_proto::v1;
use weir_session::executor::Outcome;
use weir_session::running::JobWatch;
use weir_session::{Cluster, SubmittedJob, jobs};
use weir_sql::{PlannedQuery, Spanned};

use super::output::Encoder;
use super::parameters;
use super::state::State;
use super::wire::{Peer, Request};
use crate::develop::sql::Job;
use crate::output::errors::of_job;

/// Executes statements until one fails. Nothing runs if one of them cannot be parsed.
pub async fn run(state: &State, request: &Request, peer: &mut Peer) -> anyhow::Result<()> {
    let released = request.header["released"].as_array().into_iter().flatten();
    for id in released.filter_map(Value::as_u64) {
        state.release(id).await;
    }
    let script = request.text("sql")?;
    let statements = match parameters::decode(&request.header["parameters"])? {
        Some(parameters) => weir_sql::parse::parse_script_with(script, &parameters)?,
        None => weir_sql::parse_script(script)?,
    };
    state.shell.lock().await.session.follow_shared_catalog();
    for statement in &statements {
        let (mut reply, payload) = execute(state, statement, peer).await?;
        reply["statement"] = statement.text.clone().into();
        peer.send(&reply, &payload).await?;
    }
    Ok(())
}

pub fn inline(request: &Request) -> anyhow::Result<String> {
    let script = request.text("sql")?;
    Ok(match parameters::decode(&request.header["parameters"])? {
        Some(parameters) => weir_sql::parse::inline_parameters(script, &parameters)?,
        None => script.to_owned(),
    })
}

async fn execute(
    state: &State,
    statement: &Spanned,
    peer: &mut Peer,
) -> anyhow::Result<(Value, Vec<u8>)> {
    let started = peer.departure.guard(async {
        let mut shell = state.shell.lock().await;
        let mut planned = shell.plan(statement).await?;
        let (warnings, waits) = (std::mem::take(&mut planned.warnings), planned.waits_for_job);
        Ok((shell.start(planned).await?, warnings, waits))
    });
    let (outcome, mut warnings, waits) = started.await?;
    let mut payload = Vec::new();
    let mut reply = match outcome {
        Outcome::Done(message) => json!({ "type": "ok", "message": message }),
        Outcome::Table(table) => {
            json!({ "type": "rows", "columns": table.columns, "boolean": table.boolean, "rows": table.rows })
        }
        Outcome::Insert(mut job) => {
            warnings.append(&mut job.warnings);
            insert(state, job, waits, peer).await?
        }
        Outcome::Query(query) => {
            warnings.extend(query.graph.warnings.iter().cloned());
            payload = Encoder::new(&query).schema_only()?;
            let mut reply = describe_query(&query);
            reply["query"] = state.keep(query).await.into();
            reply
        }
    };
    reply["warnings"] = warnings.into();
    Ok((reply, payload))
}

fn describe_query(query: &PlannedQuery) -> Value {
    let visible = query.visible_fields();
    let name = |column: usize| visible.get(column).map(|field| field.name());
    let key: Option<Vec<_>> = query
        .upsert_key
        .iter()
        .map(|column| name(*column))
        .collect();
    let order = query.order.keys.iter();
    let order = order.map_while(|(column, options)| {
        Some((name(*column)?, options.descending, options.nulls_first))
    });
    json!({
        "type": "query",
        "bounded": query.graph.bounded || query.row_limit.is_some(),
        "updating": query.changelog,
        "key": key.unwrap_or_default(),
        "order": order.collect::<Vec<_>>(),
    })
}

async fn insert(
    state: &State,
    job: SubmittedJob,
    waits: Option<bool>,
    peer: &mut Peer,
) -> anyhow::Result<Value> {
    let cluster = &state.cluster;
    let job = Job::new(job, cluster);
    let reply = json!({ "type": "job", "job_id": job.id, "bounded": job.bounded });
    let waits = waits.unwrap_or(job.bounded);
    let ended = peer.departure.guard(async {
        if !waits {
            return Ok(None);
        }
        wait_for_end(cluster, &job.id).await.map(Some)
    });
    match ended.await {
        Ok(Some(summary)) => {
            if let Some(failure) = jobs::failure(&summary) {
                return Err(of_job(&job.id, failure));
            }
        }
        Ok(None) if state.embedded_address().is_some() => {
            state.shell.lock().await.detached.add(job)
        }
        Ok(None) => {}
        Err(error) => {
            cluster.abandon(&job.id).await;
            return Err(error);
        }
    }
    Ok(reply)
}

pub async fn wait_for_end(cluster: &Cluster, job: &str) -> anyhow::Result<v1::JobSummary> {
    Ok(JobWatch::new(cluster, job).until_end(|_| {}).await?)
}

/// The payload is the pickled function.
pub async fn register_function(state: &State, request: &Request) -> anyhow::Result<()> {
    let function = v1::PythonFunction {
        name: request.text("name")?.to_owned(),
        code: Some(v1::python_function::Code::Pickled(request.payload.clone())),
        ..weir_sql::python::parse_description(&request.header["description"])?
    };
    Ok(state
        .shell
        .lock()
        .await
        .session
        .register_python_function(function)?)
}
