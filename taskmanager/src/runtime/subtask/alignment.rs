//! Watermark alignment ('scan.watermark.alignment.*'): a source pauses while it is too far ahead of the slowest one in its group.
//! Heartbeats report the local watermarks to the job manager, and return each group's lowest one.
//!
//! The last response stays in effect until the next one, so no source runs ahead while there is no leader.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use weir_common::ids::{AttemptId, JobId};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// One source subtask of a group. Times are as those of [`v1::AlignedGroup`].
pub struct AlignedSource {
    spec: v1::WatermarkAlignment,
    /// The number of subtasks in the group, on all task managers.
    subtasks: u32,
    own_ms: AtomicI64,
    /// The group's lowest watermark, initially `i64::MIN`.
    lowest_ms: AtomicI64,
}

impl AlignedSource {
    /// `None` unless the vertex is an aligned source.
    pub fn of(graph: &v1::JobGraph, vertex: &v1::Vertex) -> Option<Self> {
        let spec = spec_of(vertex)?;
        let is_in_group =
            |other: &&v1::Vertex| spec_of(other).is_some_and(|other| other.group == spec.group);
        let group = graph.vertices.iter().filter(is_in_group);
        Some(Self {
            spec: spec.clone(),
            subtasks: group.map(|vertex| vertex.parallelism).sum(),
            own_ms: AtomicI64::new(i64::MIN),
            lowest_ms: AtomicI64::new(i64::MIN),
        })
    }

    /// Records the source's watermark, and returns whether it must pause. `own_ms` is `i64::MIN` before the first watermark.
    /// It is `None` if the source is idle or has ended; then it neither pauses nor holds the others back.
    pub fn is_ahead(&self, own_ms: Option<i64>) -> bool {
        self.own_ms
            .store(own_ms.unwrap_or(i64::MAX), Ordering::Relaxed);
        let lowest_ms = self.lowest_ms.load(Ordering::Relaxed);
        own_ms.is_some_and(|own_ms| is_ahead(own_ms, lowest_ms, self.spec.max_drift_ms))
    }

    /// How often it needs the watermark of its group.
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.spec.update_interval_ms)
    }

    /// Its own watermark, for a heartbeat.
    pub fn report(&self, job: &JobId, attempt: AttemptId) -> v1::AlignedGroup {
        v1::AlignedGroup {
            job_id: job.to_string(),
            attempt: attempt.0,
            group: self.spec.group.clone(),
            watermark_ms: self.own_ms.load(Ordering::Relaxed),
            subtasks: 1,
        }
    }

    /// Takes its group from the job manager's response.
    pub fn align(&self, job: &JobId, attempt: AttemptId, groups: &[v1::AlignedGroup]) {
        let own = groups.iter().find(|group| {
            group.group == self.spec.group
                && group.attempt == attempt.0
                && group.job_id == job.as_str()
        });
        if let Some(group) = own {
            self.hear(group);
        }
    }

    /// A job manager that has not heard of all subtasks does not know the lowest watermark.
    fn hear(&self, group: &v1::AlignedGroup) {
        if group.subtasks == self.subtasks {
            self.lowest_ms.store(group.watermark_ms, Ordering::Relaxed);
        }
    }
}

fn is_ahead(own_ms: i64, lowest_ms: i64, max_drift_ms: u64) -> bool {
    own_ms > lowest_ms.saturating_add_unsigned(max_drift_ms)
}

fn spec_of(vertex: &v1::Vertex) -> Option<&v1::WatermarkAlignment> {
    match &vertex.chain.first()?.kind {
        Some(Kind::Source(source)) if source.jar.is_none() => {
            source.watermark.as_ref()?.alignment.as_ref()
        }
        _ => None,
    }
}

/// The groups of an attempt in a worker process, on their way between the worker and the heartbeats.
#[derive(Default)]
pub struct Relayed {
    /// How often the groups need their watermarks. `None` if there are no groups.
    pub interval: Option<Duration>,
    pub reported: Vec<v1::AlignedGroup>,
    pub heard: Vec<v1::AlignedGroup>,
}

impl Relayed {
    pub fn new(graph: &v1::JobGraph) -> Self {
        let specs = graph.vertices.iter().filter_map(spec_of);
        let intervals = specs.map(|spec| spec.update_interval_ms);
        Self {
            interval: intervals.min().map(Duration::from_millis),
            ..Self::default()
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// One of several subtasks, with a largest drift of 100 ms.
    pub fn aligned(subtasks: u32) -> AlignedSource {
        let graph = v1::JobGraph {
            vertices: vec![vertex("g", subtasks - 1), vertex("h", 7), vertex("g", 1)],
            ..Default::default()
        };
        AlignedSource::of(&graph, &graph.vertices[0]).unwrap()
    }

    fn vertex(group: &str, parallelism: u32) -> v1::Vertex {
        let alignment = v1::WatermarkAlignment {
            group: group.to_owned(),
            max_drift_ms: 100,
            update_interval_ms: 1000,
        };
        let source = v1::Source {
            watermark: Some(v1::WatermarkSpec {
                alignment: Some(alignment),
                ..Default::default()
            }),
            ..Default::default()
        };
        v1::Vertex {
            parallelism,
            chain: vec![v1::Operator {
                kind: Some(Kind::Source(source)),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    /// Simulates a response that covers this many subtasks.
    pub fn hears(source: &AlignedSource, watermark_ms: i64, subtasks: u32) {
        source.hear(&v1::AlignedGroup {
            watermark_ms,
            subtasks,
            ..Default::default()
        });
    }

    #[test]
    fn who_is_further_than_the_drift_waits() {
        for (own_ms, lowest_ms, expected) in [
            (i64::MIN, i64::MIN, false),
            (0, i64::MIN, true),
            (100, 0, false),
            (101, 0, true),
            (-50, -200, true),
            (i64::MAX - 1, i64::MAX, false),
        ] {
            let ahead = is_ahead(own_ms, lowest_ms, 100);
            assert_eq!(ahead, expected, "{own_ms}, {lowest_ms}");
        }
        assert!(!is_ahead(5000, 0, u64::MAX));
    }

    #[test]
    fn the_limit_stays_until_all_of_the_group_were_heard() {
        let source = aligned(3);
        assert!(!source.is_ahead(Some(i64::MIN)));
        assert!(source.is_ahead(Some(1000)));
        hears(&source, 900, 2);
        assert!(source.is_ahead(Some(1000)));
        hears(&source, 900, 3);
        assert!(!source.is_ahead(Some(1000)));
        hears(&source, 5000, 1);
        assert!(source.is_ahead(Some(1001)));
        // An idle source always reads.
        assert!(!source.is_ahead(None));
        assert_eq!(source.own_ms.load(Ordering::Relaxed), i64::MAX);
    }
}
