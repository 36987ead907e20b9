//! What an attempt starts from: the newest restore point that is whole, then the next older one. Pure: who asks looks at the store.
//!
//! Sinks may commit a restore point as soon as the log has it, so skipping one can repeat committed
//! output. A job with exactly-once sinks does that only if [`ALLOW_FALLBACK`] is set.

use weir_common::settings::ALLOW_FALLBACK;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_sql::guarantee::exactly_once_sinks;

/// Whether the job may write output again that is already committed.
pub fn allows_fallback(graph: &v1::JobGraph, commits_output: bool) -> bool {
    ALLOW_FALLBACK
        .get(&graph.options)
        .unwrap_or(!commits_output)
}

/// What is to be done next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next<'a> {
    /// Look whether this checkpoint or savepoint is whole, and if so, ask [`FallBack::accept`].
    LookAt(&'a v1::CheckpointInfo),
    /// Start from the snapshot that the job was submitted with (its path).
    Submitted(&'a str),
    /// Start without a snapshot of Weir: the job never had any state, or its program reads a savepoint of Flink.
    Empty,
    /// Do not start: there was state and none of it is usable.
    Refuse(String),
}

/// The search of one attempt. What is not known to be damaged is never passed over: a store that does not answer ends the search.
#[derive(Debug, Clone)]
pub struct FallBack<'a> {
    job: &'a v1::JobRecord,
    damaged: Vec<String>,
}

impl<'a> FallBack<'a> {
    /// Nothing looked at yet.
    pub fn of(job: &'a v1::JobRecord) -> Self {
        Self {
            job,
            damaged: Vec::new(),
        }
    }

    /// The one to look at was not there, or not as its manifest says.
    pub fn damaged(&mut self, why: String) {
        self.damaged.push(why);
    }

    /// Decides on the first intact restore point. Returns the description of the fallback for the
    /// job's status, which is empty if nothing was skipped.
    ///
    /// # Errors
    /// The reason for failing the job, if it must not fall back.
    pub fn accept(
        &self,
        intact: &v1::CheckpointInfo,
        connectors: ConnectorRegistry,
    ) -> Result<String, String> {
        let latest = self.job.checkpoints.last();
        let Some(latest) = latest.filter(|_| !self.damaged.is_empty()) else {
            return Ok(String::new());
        };
        let no_graph = v1::JobGraph::default();
        let graph = self.job.graph.as_ref().unwrap_or(&no_graph);
        let (from, to, damage) = (name(latest), name(intact), self.damaged.join("; "));
        let seconds = latest
            .completed_ms
            .saturating_sub(intact.completed_ms)
            .max(0) as f64
            / 1e3;
        let sinks = match exactly_once_sinks(graph, connectors).as_slice() {
            [] => String::new(),
            tables => format!(" to '{}'", tables.join("', '")),
        };
        let output =
            format!("the output that was committed{sinks} in the {seconds:.1} s between them");
        if allows_fallback(
            graph,
            weir_sql::guarantee::commits_output(graph, connectors),
        ) {
            return Ok(format!(
                "fell back from {from} to {to}, which repeats {output}: {damage}"
            ));
        }
        Err(format!(
            "{from} is unusable: {damage}. Falling back to {to} would repeat {output}. Repair the \
             files and start the job from {}, or accept duplicates and start it from {}. To fall \
             back automatically, set '{ALLOW_FALLBACK}' to 'true'",
            latest.path, intact.path
        ))
    }

    /// See [`Next`].
    pub fn next(&self) -> Next<'a> {
        let mut newest_first = self.job.checkpoints.iter().rev();
        if let Some(point) = newest_first.nth(self.damaged.len()) {
            return Next::LookAt(point);
        }
        if !self.damaged.is_empty() {
            return Next::Refuse(self.nothing_usable());
        }
        let flink = self
            .job
            .graph
            .as_ref()
            .and_then(weir_job::hosted::flink_savepoint);
        match self.job.from_savepoint.as_str() {
            path if path.is_empty() || Some(path) == flink => Next::Empty,
            path => Next::Submitted(path),
        }
    }

    fn nothing_usable(&self) -> String {
        let points = &self.job.checkpoints;
        let savepoints = points.iter().filter(|point| point.savepoint).count();
        let moved = match savepoints {
            0 => "",
            _ => " If a savepoint was moved, pass its new location.",
        };
        format!(
            "none of the {} retained snapshots is usable (checkpoints: {}, savepoints: \
             {savepoints}): {}. Repair the files or choose another savepoint, and start a new job \
             with 'weir job run --from-savepoint'.{moved} Output that was committed after that \
             snapshot is written again",
            points.len(),
            points.len() - savepoints,
            self.damaged.join("; ")
        )
    }
}

fn name(point: &v1::CheckpointInfo) -> String {
    match point.savepoint {
        true => format!("savepoint {}", point.checkpoint_id),
        false => format!("checkpoint {}", point.checkpoint_id),
    }
}

#[cfg(test)]
mod tests {
    use weir_sql::SessionDefaults;

    use super::*;
    use crate::testing::CONNECTORS;

    fn job(checkpoints: &[u64], from_savepoint: &str) -> v1::JobRecord {
        let info = |id: &u64| v1::CheckpointInfo {
            checkpoint_id: *id,
            ..Default::default()
        };
        v1::JobRecord {
            checkpoints: checkpoints.iter().map(info).collect(),
            from_savepoint: from_savepoint.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn damage_leads_to_the_older_ones_and_never_to_an_empty_start() {
        let job = job(&[3, 5], "/s");
        let mut search = FallBack::of(&job);
        for id in [5, 3] {
            assert!(matches!(search.next(), Next::LookAt(point) if point.checkpoint_id == id));
            search.damaged(format!("{id} is gone"));
        }
        let words = "(checkpoints: 2, savepoints: 0): 5 is gone; 3 is gone";
        assert!(matches!(search.next(), Next::Refuse(text) if text.contains(words)));
    }

    #[test]
    fn the_refusal_counts_savepoints_separately_and_gives_a_remedy() {
        let mut job = job(&[1, 2, 3], "");
        job.checkpoints[0].savepoint = true;
        job.checkpoints[1].savepoint = true;
        let mut search = FallBack::of(&job);
        for id in [3, 2, 1] {
            search.damaged(format!("{id} is gone"));
        }
        let Next::Refuse(text) = search.next() else {
            panic!("nothing is left to look at");
        };
        for part in ["checkpoints: 1, savepoints: 2", "--from-savepoint", "moved"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn only_the_setting_lets_an_exactly_once_job_fall_back() {
        let files = "'filesystem', 'path' = '/out', 'format' = 'json'";
        for (connector, setting, allowed) in [
            (files, None, false),
            (files, Some("true"), true),
            ("'print'", None, true),
            ("'print'", Some("false"), false),
        ] {
            let set = setting.map(|value| format!("SET '{ALLOW_FALLBACK}' = '{value}';"));
            let script = format!(
                "{} CREATE TABLE t (id INT) WITH ('connector' = {connector});
                 INSERT INTO t VALUES (1);",
                set.unwrap_or_default()
            );
            let mut job = job(&[3, 5], "");
            job.graph = weir_sql::plan_script(&script, SessionDefaults::new(CONNECTORS))
                .unwrap()
                .pop();
            let mut search = FallBack::of(&job);
            assert_eq!(
                search.accept(&job.checkpoints[1], CONNECTORS),
                Ok(String::new())
            );
            search.damaged("5 is gone".to_owned());
            let verdict = search.accept(&job.checkpoints[0], CONNECTORS);
            assert_eq!(verdict.is_ok(), allowed, "{script}");
            let (Ok(text) | Err(text)) = verdict;
            for part in ["checkpoint 5", "checkpoint 3", "5 is gone", "repeat"] {
                assert!(text.contains(part), "{text}");
            }
        }
    }

    #[test]
    fn without_own_checkpoints_it_is_what_the_job_was_submitted_with() {
        assert_eq!(FallBack::of(&job(&[], "/s")).next(), Next::Submitted("/s"));
        assert_eq!(FallBack::of(&job(&[], "")).next(), Next::Empty);
    }
}
