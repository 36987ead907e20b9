use super::*;
use crate::testing::CONNECTORS;

const COUNT: &str = "SELECT a, COUNT(*) FROM t GROUP BY a";

fn plan(query: &str) -> v1::JobGraph {
    let script = format!(
        "CREATE TABLE t (a INT, b INT) WITH ('connector' = 'datagen');
         CREATE TABLE o (a INT, n BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO o {query};"
    );
    let graphs = weir_sql::plan_script(&script, weir_sql::SessionDefaults::new(CONNECTORS));
    graphs.unwrap().remove(0)
}

fn update(query: &str, allow_non_restored_state: bool) -> Result<Vec<String>, Incompatible> {
    let (state, graph) = (
        State::of_job(&plan(COUNT), 1, CONNECTORS).unwrap(),
        plan(query),
    );
    let restore = v1::Restore {
        allow_non_restored_state,
        ..Default::default()
    };
    state.check(&graph, &restore)?;
    let effects = effects(&graph, Some(&state)).unwrap();
    Ok(effects.into_iter().map(|effect| effect.action).collect())
}

#[test]
fn the_state_of_a_running_job_is_derived_from_its_plan() {
    assert_eq!(update(COUNT, false).unwrap(), ["keep"; 3]);
    let other_key = "SELECT b, COUNT(*) FROM t GROUP BY b";
    assert!(
        update(other_key, true)
            .unwrap()
            .contains(&"drop".to_owned())
    );
    let refusal = || update(other_key, false).unwrap_err();
    let text = refusal().explain("deploy").message;
    assert!(text.contains("GroupAggregate"), "{text}");
    assert!(
        text.contains("`weir app deploy --allow-non-restored-state`"),
        "{text}"
    );
    let reasons = refusal().reasons().message;
    assert!(!reasons.contains("--allow"), "{reasons}");
}

#[test]
fn advice_on_settings_uses_the_application_file() {
    let refusal = update("SELECT a, COUNT(*) FROM t WHERE b > 0 GROUP BY a", false);
    let text = refusal.unwrap_err().explain("deploy").message;
    let advice = "add `execution.state-recovery.allow-changed-filters: true` under `settings:`";
    assert!(
        text.contains(advice) && !text.contains("snapshot"),
        "{text}"
    );
}

#[test]
fn a_native_plan_never_drops_hosted_state() {
    let state = State::of_job(&weir_job::testing::program(&[]), 1, CONNECTORS).unwrap();
    assert!(state.is_hosted());
    let restore = v1::Restore {
        allow_non_restored_state: true,
        ..Default::default()
    };
    let refusal = state.check(&plan(COUNT), &restore).unwrap_err();
    let problem = refusal.explain("deploy");
    assert!(
        problem.offers(Action::HostScript) && problem.offers(Action::SkipState),
        "{problem}"
    );
}
