//! `weir job plan --diff`: what becomes of the state in a savepoint if an edited script starts from it. Nothing is started or stopped.

use std::sync::Arc;

use anyhow::Context;
use weir_common::config::Config;
use weir_common::problem::{ErrorCode, Problem};
use weir_common::settings::{IGNORE_UNCLAIMED_STATE, PROFILE};
use weir_connectors::CONNECTORS;
use weir_edits::{Fate, fates, judge, needs_earlier_batch_plan};
use weir_planning::state::action_name;
use weir_proto::v1;
use weir_session::CatalogCopy;
use weir_sql::hosting::script_setting;
use weir_sql::{Environment, SessionDefaults, plan_script_in};

use crate::args::settings;
use crate::client::connect;
use crate::code::java::Resolver;
use crate::code::python::Packer;
use crate::job::args::PlanCommand;
use crate::output::listing::table;
use crate::output::verdict;

/// The command. Fails if a job could not start from the savepoint.
pub async fn run(config: Config, command: PlanCommand) -> anyhow::Result<()> {
    let script = weir_common::text::read(&command.file)
        .with_context(|| format!("cannot read the script {}", command.file.display()))?;
    let mut defaults = SessionDefaults::new(CONNECTORS);
    let flags = settings::parse(&command.settings)?;
    defaults.options = settings::merged(config.job_defaults.clone(), flags);
    let files = vec![command.file.clone()];
    let packer = Packer::new(&config, &files);
    let python = packer.bundle(&script, defaults.options.clone(), None)?;
    let mut environment = Environment {
        python: python.unwrap_or_default(),
        ..Environment::default()
    };
    let mut java = Resolver::new(&config, "").beside(files);
    if !command.jobmanager.is_empty() {
        let client = connect(&config, &command.jobmanager)?;
        environment.catalog = CatalogCopy::default().read(&client).await?;
        java = java.on_cluster(&client);
        java.set_profile(&script_setting(&script, &defaults, PROFILE.key).unwrap_or_default());
    }
    environment.java = Some(Arc::new(java));
    let plan = async |batch_plan| -> anyhow::Result<Vec<v1::JobGraph>> {
        let (script, defaults) = (script.clone(), defaults.clone());
        let environment = Environment {
            batch_plan,
            ..environment.clone()
        };
        let graphs =
            tokio::task::spawn_blocking(move || plan_script_in(&script, defaults, environment));
        Ok(graphs.await.context("the planner failed")??)
    };
    let mut graphs = plan(v1::BatchPlan::Final).await?;
    let manifest = weir_snapshot::locate::manifest_with_status(&command.diff, &config.s3).await?;
    for batch_plan in weir_sql::EARLIER_BATCH_PLANS {
        let needs_earlier = |graph| needs_earlier_batch_plan(graph, &manifest, CONNECTORS);
        if graphs.iter().any(needs_earlier) {
            graphs = plan(batch_plan).await?;
        }
    }
    let (mut refusals, mut remedies) = (Vec::new(), Vec::new());
    for graph in &graphs {
        let fates = fates(graph, &manifest, CONNECTORS).map_err(anyhow::Error::msg)?;
        let allowed =
            command.allow_non_restored_state || IGNORE_UNCLAIMED_STATE.get(&graph.options);
        let edit = judge(graph, manifest.clone(), allowed, CONNECTORS);
        let verdict = edit.as_ref().ok().and_then(|edit| edit.verdict.as_ref());
        let refused = edit.is_err().then(|| "Verdict: refused.".to_owned());
        let sentence = verdict.map(verdict::sentence).or(refused);
        let text = text(graph, &fates) + &sentence.map_or_default(|line| format!("\n{line}"));
        let objects = fates.iter().map(|fate| {
            let mut fields = verdict::with_fields(json(graph, fate), verdict);
            if edit.is_err() {
                fields["verdict"] = "refused".into();
            }
            fields
        });
        command.format.print_each(text, objects)?;
        if let Err(refusal) = edit {
            refusals.push(format!(
                "job '{}' cannot be restored from this savepoint: {refusal}",
                graph.name
            ));
            remedies.extend(refusal.remedies);
        }
    }
    let problem = Problem::new(ErrorCode::IncompatibleState, refusals.join("\n"));
    anyhow::ensure!(
        refusals.is_empty(),
        remedies.into_iter().fold(problem, Problem::marking)
    );
    Ok(())
}

fn text(graph: &v1::JobGraph, fates: &[Fate]) -> String {
    let mut table = table(&["state", "operator", "id", "why"]);
    for fate in fates {
        let id: String = fate.operator_uid.chars().take(8).collect();
        table.add_row([
            action_name(fate.verdict),
            &fate.operator_name,
            &id,
            &fate.reason,
        ]);
    }
    format!("{}\n{table}", graph.name)
}

fn json(graph: &v1::JobGraph, fate: &Fate) -> serde_json::Value {
    serde_json::json!({
        "job": graph.name,
        "operator_id": fate.operator_uid,
        "operator": fate.operator_name,
        "state": action_name(fate.verdict),
        "why": fate.reason,
    })
}
