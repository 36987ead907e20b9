//! The cluster version: which log entries may be written, and which ones this build can apply.
//!
//! Protobuf decoding drops unknown fields, so an older job manager would apply a newer entry
//! differently from its peers. To add a command or a field, or to change how one is applied:
//!
//! 1. Increase [`MAX_CLUSTER_VERSION`], unless it was increased since the last release.
//! 2. Return that version from [`required_version`] when the command or field is used.
//! 3. Use it only if [`MetaState::cluster_version`] is high enough.

use prost::Message as _;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command;

use super::MetaState;

/// The version of a cluster that has never raised it, and of a process that reports none.
pub const FIRST_CLUSTER_VERSION: u32 = 1;
/// Adds job graph format 2 with Flink programs, request digests, `JobRecord.restored_from`,
/// fallbacks, applications and the shared catalog.
pub const CLUSTER_VERSION_2: u32 = 2;
/// Adds job graph format 3, profiles, backfills, drained stops, and backups with their owners.
pub const CLUSTER_VERSION_3: u32 = 3;
/// Adds job graph format 4, and the ledgers of applications.
pub const CLUSTER_VERSION_4: u32 = 4;
/// Adds job graph format 5.
pub const CLUSTER_VERSION_5: u32 = 5;
/// The newest cluster version that this build supports.
pub const MAX_CLUSTER_VERSION: u32 = CLUSTER_VERSION_5;

/// Why this job manager cannot apply a log entry or a Raft snapshot. Skipping it would make the
/// replicas diverge, so the job manager stops.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// Written by a newer release.
    #[error(
        "it requires cluster version {0}, but this job manager supports up to \
         {MAX_CLUSTER_VERSION}; upgrade this job manager to the release that the others run"
    )]
    NewerVersion(u32),
    /// Written by a newer release that did not declare a version for it.
    #[error(
        "it contains a command that this release of Weir does not know; upgrade this job manager \
         to the release that the others run"
    )]
    UnknownCommand,
    /// An older release has skipped the entry that raised the version.
    #[error(
        "it was written at cluster version {entry}, but the local state is at version {state}, \
         because an older release has used this data directory; {RESYNC}"
    )]
    SkippedUpgrade {
        /// Cluster version of the entry.
        entry: u32,
        /// Cluster version of the state.
        state: u32,
    },
    /// Not a valid message.
    #[error("it is corrupt ({0}); {RESYNC}")]
    Corrupt(String),
}

const RESYNC: &str = "if a quorum of the other job managers is running, empty this job manager's \
                      data directory and restart it";

impl Unreadable {
    /// From a decoding error.
    pub fn corrupt(error: impl std::fmt::Display) -> Self {
        Self::Corrupt(error.to_string())
    }
}

/// A version from a message, where 0 means that the sender predates the field.
pub fn reported(version: u32) -> u32 {
    version.max(FIRST_CLUSTER_VERSION)
}

/// The lowest cluster version at which the command may enter the log.
///
/// The patterns name every field and use no `..`, so that a new command or field does not compile
/// until its version is declared here.
pub fn required_version(command: &Command) -> u32 {
    match command {
        Command::SubmitJobs(v1::SubmitJobsCommand {
            request_id: _,
            jobs,
            request_digest,
        }) => {
            let digest = match request_digest.is_empty() {
                true => FIRST_CLUSTER_VERSION,
                false => CLUSTER_VERSION_2,
            };
            jobs.iter().map(required_by_job).fold(digest, u32::max)
        }
        Command::RaiseClusterVersion(v1::RaiseClusterVersionCommand { version }) => *version,
        Command::ChangeApplication(v1::ChangeApplicationCommand {
            change,
            job,
            first_checkpoint_delay_ms: _,
        }) => job
            .iter()
            .map(required_by_job)
            .fold(required_by_change(change.as_ref()), u32::max),
        Command::BeginRound(v1::BeginRoundCommand {
            job_id: _,
            attempt: _,
            graph,
        }) => graph
            .iter()
            .map(required_by_graph)
            .fold(CLUSTER_VERSION_3, u32::max),
        Command::BeginTenure(v1::BeginTenureCommand {
            token: _,
            site: _,
            is_copy: _,
        })
        | Command::Recover(v1::RecoverCommand {
            predecessor: _,
            application: _,
        }) => CLUSTER_VERSION_3,
        Command::UpdateCatalog(v1::UpdateCatalogCommand {
            request_id: _,
            expected_revision: _,
            changes: _,
        }) => CLUSTER_VERSION_2,
        Command::StartAttempt(v1::StartAttemptCommand {
            job_id: _,
            attempt: _,
            slots: _,
            newest_checkpoint_id: _,
            restored_checkpoint_id: _,
            parallelism: _,
            vertices: _,
            fallback,
        }) => match fallback.is_empty() {
            true => FIRST_CLUSTER_VERSION,
            false => CLUSTER_VERSION_2,
        },
        Command::SetJobState(v1::SetJobStateCommand {
            job_id: _,
            state: _,
            error: _,
            restart: _,
            stop_directory: _,
            stop_request_id: _,
            stop_drains,
        }) => {
            if *stop_drains {
                CLUSTER_VERSION_3
            } else {
                FIRST_CLUSTER_VERSION
            }
        }
        Command::BeginCheckpoint(v1::BeginCheckpointCommand {
            job_id: _,
            attempt: _,
        })
        | Command::CompleteCheckpoint(v1::CompleteCheckpointCommand {
            job_id: _,
            attempt: _,
            checkpoint:
                None
                | Some(v1::CheckpointInfo {
                    checkpoint_id: _,
                    path: _,
                    completed_ms: _,
                    duration_ms: _,
                    state_bytes: _,
                    uploaded_bytes: _,
                    savepoint: _,
                    in_flight_bytes: _,
                }),
        })
        | Command::EndJob(v1::EndJobCommand {
            job_id: _,
            state: _,
            error: _,
            subtasks: _,
        })
        | Command::JobCleaned(v1::JobCleanedCommand { job_id: _ })
        | Command::RescaleJob(v1::RescaleJobCommand {
            job_id: _,
            attempt: _,
            parallelism: _,
            vertices: _,
        })
        | Command::SavepointDeleted(v1::SavepointDeletedCommand { job_id: _, path: _ }) => {
            FIRST_CLUSTER_VERSION
        }
    }
}

fn required_by_change(change: Option<&v1::ApplicationChange>) -> u32 {
    if change
        .and_then(|change| change.state.as_ref())
        .is_some_and(needs_version_4)
    {
        return CLUSTER_VERSION_4;
    }
    let has_new_fields = |state: &v1::ApplicationState| {
        let queued = state.queue.iter().flat_map(|progress| &progress.restore);
        let mut restores = queued
            .chain(&state.pending_restore)
            .chain(&state.requested_restore);
        let mut points = state.resume.iter().chain(&state.started_from);
        state.replay.is_some()
            || points.any(|point| point.event_time_reset.is_some())
            || !state.skipped_records.is_empty()
            || restores.any(|restore| restore.stored_plan)
            || !state.bad_versions.is_empty()
            || !state.stale_plans.is_empty()
            || state.replaced.is_some()
            || !state.profile.is_empty()
            || !state.taken_by.is_empty()
            || state.sink_contents() != v1::SinkContents::Unknown
            || state.queue.iter().any(|progress| {
                progress.backfill.is_some()
                    || progress.replaced_plan.is_some()
                    || progress.drain
                    || progress.repair.is_some()
            })
    };
    let snapshots = change.iter().flat_map(|change| &change.snapshots);
    let mut versions = change.iter().flat_map(|change| &change.versions);
    let is_new_version = |version: &v1::ApplicationVersion| {
        !version.author_prefixes.is_empty()
            || version
                .code
                .as_ref()
                .is_some_and(|code| !code.java_sha256.is_empty())
            || version.spec.as_ref().is_some_and(|spec| {
                [
                    &spec.profile,
                    &spec.memory,
                    &spec.jvm_options,
                    &spec.log_level,
                ]
                .iter()
                .any(|field| !field.is_empty())
            })
    };
    let mut transfers = snapshots.flat_map(|snapshot| &snapshot.operations);
    if change
        .and_then(|change| change.state.as_ref())
        .is_some_and(has_new_fields)
        || versions.any(is_new_version)
        || transfers.any(|operation| operation.canonical || !operation.source.is_empty())
    {
        CLUSTER_VERSION_3
    } else {
        CLUSTER_VERSION_2
    }
}

fn needs_version_4(state: &v1::ApplicationState) -> bool {
    let mut positions = state
        .skipped_records
        .iter()
        .flat_map(|record| &record.position);
    state.ledger.is_some()
        || state.next_ledger.is_some()
        || !state.identities.is_empty()
        || state
            .queue
            .iter()
            .any(|progress| progress.slot_bytes.is_some())
        || positions.any(|position| !position.topic_id.is_empty())
}

fn required_by_job(job: &v1::NewJob) -> u32 {
    let v1::NewJob {
        job_id: _,
        graph,
        from_savepoint: _,
        allow_non_restored_state: _,
        claim_mode: _,
    } = job;
    graph
        .as_ref()
        .map_or(FIRST_CLUSTER_VERSION, required_by_graph)
}

/// The lowest cluster version at which job managers store the graph without dropping a field.
/// `Operator.properties` may be dropped: no command reads it, and its readers derive it where it is absent.
pub fn required_by_graph(graph: &v1::JobGraph) -> u32 {
    // Indexed by format version, so that a new format does not compile without an entry.
    const BY_FORMAT: [u32; weir_proto::JOB_GRAPH_VERSION as usize + 1] = [
        FIRST_CLUSTER_VERSION,
        FIRST_CLUSTER_VERSION,
        CLUSTER_VERSION_2,
        CLUSTER_VERSION_3,
        CLUSTER_VERSION_4,
        CLUSTER_VERSION_5,
    ];
    let known = BY_FORMAT.get(graph.format_version as usize);
    let by_format = known.copied().unwrap_or(MAX_CLUSTER_VERSION + 1);
    let has_new_positions = |source: &v1::Source| {
        source.resumed_positions.is_some()
            || source
                .skipped_records
                .iter()
                .any(|position| !position.topic_id.is_empty())
    };
    if graph.sources().any(|(_, source)| has_new_positions(source)) {
        by_format.max(CLUSTER_VERSION_4)
    } else if graph.profile.is_empty() {
        by_format
    } else {
        by_format.max(CLUSTER_VERSION_3)
    }
}

/// A command needs a newer cluster version than the current one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this operation requires cluster version {required}, but the cluster is at version {current}; \
     the version rises when all job managers are upgraded and running (see 'weir cluster jobmanager list')"
)]
pub struct VersionTooLow {
    /// Version that the command needs.
    pub required: u32,
    /// Version of the cluster.
    pub current: u32,
}

impl MetaState {
    /// Fails if the cluster version is below `required`.
    pub fn require_version(&self, required: u32) -> Result<(), VersionTooLow> {
        let current = self.cluster_version();
        match required <= current {
            true => Ok(()),
            false => Err(VersionTooLow { required, current }),
        }
    }

    /// Checks that the command may enter the log, and marks it with the cluster version.
    pub fn stamp(&self, entry: &mut v1::MetaCommand) -> Result<(), VersionTooLow> {
        // These fields only improve later decisions, so they must not block an operation during an upgrade.
        if let Some(Command::ChangeApplication(command)) = &mut entry.command
            && let Some(state) = command
                .change
                .as_mut()
                .and_then(|change| change.state.as_mut())
        {
            if self.cluster_version() < CLUSTER_VERSION_3 {
                state.bad_versions.clear();
                state.stale_plans.clear();
                state.replaced = None;
                for progress in &mut state.queue {
                    progress.replaced_plan = None;
                }
            }
            if self.cluster_version() < CLUSTER_VERSION_4 {
                for progress in &mut state.queue {
                    progress.slot_bytes = None;
                }
            }
        }
        if let Some(command) = &entry.command {
            self.require_version(required_version(command))?;
        }
        if self.cluster_version() > FIRST_CLUSTER_VERSION {
            entry.cluster_version = self.cluster_version();
        }
        Ok(())
    }

    /// Decodes the next committed entry, if this build applies it exactly as its writer does.
    pub fn read_entry(&self, bytes: &[u8]) -> Result<v1::MetaCommand, Unreadable> {
        let entry = v1::MetaCommand::decode(bytes).map_err(Unreadable::corrupt)?;
        let written_at = reported(entry.cluster_version);
        let required = entry.command.as_ref().map_or(0, required_version);
        if written_at.max(required) > MAX_CLUSTER_VERSION {
            return Err(Unreadable::NewerVersion(written_at.max(required)));
        }
        if entry.command.is_none() {
            return Err(Unreadable::UnknownCommand);
        }
        if written_at > self.cluster_version() {
            return Err(Unreadable::SkippedUpgrade {
                entry: written_at,
                state: self.cluster_version(),
            });
        }
        Ok(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::meta::command;

    fn at_version(version: u32) -> MetaState {
        let mut state = MetaState::default();
        state.apply(&command::raise_version(version)).unwrap();
        state
    }

    fn submission(format_version: u32, request_digest: &[u8]) -> v1::MetaCommand {
        let graph = v1::JobGraph {
            format_version,
            ..Default::default()
        };
        let submit = v1::SubmitJobsCommand {
            request_id: "r".to_owned(),
            jobs: vec![v1::NewJob {
                job_id: "a".to_owned(),
                graph: Some(graph),
                from_savepoint: "/savepoint".to_owned(),
                ..Default::default()
            }],
            request_digest: request_digest.to_vec(),
        };
        command::at(7, Command::SubmitJobs(submit))
    }

    #[test]
    fn nothing_new_is_written_at_version_1() {
        let mut state = MetaState::default();
        let too_low = Err(VersionTooLow {
            required: 2,
            current: 1,
        });
        assert_eq!(state.stamp(&mut submission(2, b"")), too_low);
        assert_eq!(state.stamp(&mut submission(1, b"digest")), too_low);
        assert_eq!(state.stamp(&mut command::raise_version(2)), too_low);
        let start = v1::StartAttemptCommand {
            fallback: "checkpoint 2 is corrupt".to_owned(),
            ..Default::default()
        };
        let mut fallback = command::at(0, Command::StartAttempt(start));
        assert_eq!(state.stamp(&mut fallback), too_low);
        for new in [
            Command::ChangeApplication(Default::default()),
            Command::UpdateCatalog(Default::default()),
        ] {
            assert_eq!(state.stamp(&mut command::at(0, new)), too_low);
        }
        for format in [0, 1] {
            let mut entry = submission(format, b"");
            state.stamp(&mut entry).unwrap();
            assert_eq!(entry, submission(format, b""));
        }
        state.apply(&submission(1, b"")).unwrap();
        let snapshot = v1::MetaSnapshot::decode(&state.encode()[..]).unwrap();
        assert_eq!(snapshot.format_version, 1);
        assert_eq!(snapshot.jobs[0].restored_from, "");
    }

    #[test]
    fn entries_and_snapshots_carry_the_raised_version() {
        let mut state = at_version(2);
        let mut entry = submission(2, b"digest");
        state.stamp(&mut entry).unwrap();
        assert_eq!(entry.cluster_version, 2);
        let read = state.read_entry(&entry.encode_to_vec()).unwrap();
        state.apply(&read).unwrap();
        let copy = MetaState::decode(&state.encode()).unwrap();
        assert_eq!(copy.cluster_version(), 2);
        let job = copy.job("a").unwrap();
        assert_eq!(job.request_digest, b"digest");
        assert_eq!(job.restored_from, "/savepoint");
    }

    #[test]
    fn the_version_never_falls() {
        let mut state = at_version(2);
        state.apply(&command::raise_version(1)).unwrap();
        assert_eq!(state.cluster_version(), 2);
    }

    #[test]
    fn an_entry_that_cannot_be_applied_exactly_is_unreadable() {
        let next = MAX_CLUSTER_VERSION + 1;
        let stamped = |cluster_version| {
            let entry = v1::MetaCommand {
                cluster_version,
                ..submission(1, b"")
            };
            entry.encode_to_vec()
        };
        let future_graph = submission(weir_proto::JOB_GRAPH_VERSION + 1, b"");
        // Field 1000, an empty message.
        let unknown_command = vec![0xc2, 0x3e, 0x00];
        for (bytes, expected) in [
            (stamped(next), Unreadable::NewerVersion(next)),
            (
                command::raise_version(next).encode_to_vec(),
                Unreadable::NewerVersion(next),
            ),
            (future_graph.encode_to_vec(), Unreadable::NewerVersion(next)),
            (unknown_command, Unreadable::UnknownCommand),
            (
                stamped(2),
                Unreadable::SkippedUpgrade { entry: 2, state: 1 },
            ),
        ] {
            assert_eq!(MetaState::default().read_entry(&bytes), Err(expected));
        }
        let corrupt = MetaState::default().read_entry(b"\xff\xff");
        assert!(matches!(corrupt, Err(Unreadable::Corrupt(_))));
    }

    #[test]
    fn a_snapshot_of_a_newer_version_is_unreadable() {
        let snapshot = v1::MetaSnapshot {
            format_version: MAX_CLUSTER_VERSION + 1,
            ..Default::default()
        };
        let error = MetaState::decode(&snapshot.encode_to_vec()).unwrap_err();
        assert_eq!(error, Unreadable::NewerVersion(MAX_CLUSTER_VERSION + 1));
    }
}
