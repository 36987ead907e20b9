//! A working copy of a record, with the edits that requests and steps share.

use chrono::DateTime;
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::application_snapshot::{Status as SnapshotStatus, Trigger};
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::snapshot_operation::Kind as SnapshotKind;

use super::{RecordExt as _, Refusal, change, layout, metadata, record};
use crate::spec::SpecExt as _;

/// Errors and reasons are cut to this length, which bounds the size of a record.
const TEXT_BYTES_MAX: usize = 4096;
const STEPS_MAX: usize = 32;
/// Starts the names of the standalone snapshots that Weir takes by itself, as in MSF.
pub(super) const SYSTEM_PREFIX: &str = "SYSTEMSNAPSHOT";

pub(super) struct Draft {
    pub name: String,
    pub state: v1::ApplicationState,
    pub versions: Vec<v1::ApplicationVersion>,
    pub operations: Vec<v1::ApplicationOperation>,
    pub snapshots: Vec<v1::ApplicationSnapshot>,
}

impl Draft {
    pub fn of(record: &v1::ApplicationRecord) -> Self {
        Self {
            name: record.name.clone(),
            state: record.state().clone(),
            versions: record.versions.clone(),
            operations: record.operations.clone(),
            snapshots: record.snapshots.clone(),
        }
    }

    /// `None` if the draft equals the record that it was made from.
    pub fn into_change(
        self,
        before: &v1::ApplicationRecord,
        now_ms: i64,
    ) -> Option<v1::ApplicationChange> {
        let mut after = v1::ApplicationRecord {
            name: self.name,
            revision: before.revision,
            state: Some(self.state),
            versions: self.versions,
            operations: self.operations,
            snapshots: self.snapshots,
        };
        if after == *before {
            return None;
        }
        after.state.get_or_insert_default().updated_ms = now_ms;
        Some(change::between(before, &after))
    }

    pub fn version(&self, number: u64) -> Option<&v1::ApplicationVersion> {
        self.versions.iter().find(|it| it.number == number)
    }

    pub fn spec(&self, number: u64) -> Option<&v1::ApplicationSpec> {
        self.version(number)?.spec.as_ref()
    }

    /// The state that a job would start from, while none is active.
    pub fn restore_point(
        &self,
        restore: &v1::Restore,
    ) -> Result<Option<v1::RestorePoint>, Refusal> {
        record::resolve(&self.name, &self.state, &self.snapshots, restore, None)
    }

    pub fn snapshot_mut(&mut self, name: &str) -> Option<&mut v1::ApplicationSnapshot> {
        self.snapshots.iter_mut().find(|it| it.name == name)
    }

    /// Edits an operation unless it has ended.
    pub fn edit(&mut self, id: u64, edit: impl FnOnce(&mut v1::ApplicationOperation)) {
        let is_open = |it: &&mut v1::ApplicationOperation| it.status() == Status::InProgress;
        let operation = self.operations.iter_mut().find(|it| it.id == id);
        if let Some(operation) = operation.filter(is_open) {
            edit(operation);
        }
    }

    /// Appends an operation to the queue, and returns it with its ID and status set.
    pub fn enqueue(
        &mut self,
        mut operation: v1::ApplicationOperation,
        mut progress: v1::OperationProgress,
    ) -> v1::ApplicationOperation {
        self.state.last_operation_id += 1;
        operation.id = self.state.last_operation_id;
        operation.kind = progress.kind;
        operation.backfill = progress.backfill.is_some();
        operation.set_status(Status::InProgress);
        progress.operation_id = operation.id;
        self.state.queue.push(progress);
        self.operations.push(operation.clone());
        operation
    }

    /// Shows a step in the operation's history.
    pub fn note(&mut self, id: u64, description: &str, now_ms: i64) {
        self.edit(id, |operation| {
            if operation.steps.len() < STEPS_MAX {
                operation.steps.push(v1::OperationStep {
                    description: shortened(description),
                    started_ms: now_ms,
                });
            }
        });
    }

    /// How often the operation's history shows a step.
    pub fn times_noted(&self, id: u64, description: &str) -> usize {
        let operation = self.operations.iter().find(|operation| operation.id == id);
        let steps = operation.into_iter().flat_map(|operation| &operation.steps);
        steps.filter(|step| step.description == description).count()
    }

    /// Adds to the operation's error. The operation fails when it ends.
    pub fn add_error(&mut self, id: u64, error: &Problem) {
        self.edit(id, |operation| {
            if operation.error.is_empty() {
                operation.error_detail = Some(error.detail());
            } else {
                operation.error.push_str("; ");
            }
            operation.error.push_str(&shortened(&error.to_string()));
        });
    }

    pub fn clear_error(&mut self, id: u64) {
        self.edit(id, |operation| {
            operation.error.clear();
            operation.error_detail = None;
        });
    }

    pub fn has_error(&self, id: u64) -> bool {
        let mut operations = self.operations.iter();
        operations.any(|it| it.id == id && !it.error.is_empty())
    }

    pub fn end(&mut self, id: u64, status: Status, now_ms: i64) {
        self.edit(id, |operation| {
            operation.set_status(status);
            operation.ended_ms = now_ms;
        });
        // Once the job is submitted, its outcome decides.
        let mut queue = self.state.queue.iter();
        let ended = queue.find(|progress| progress.operation_id == id);
        let unused = ended.filter(|progress| {
            status != Status::Successful
                && progress.step() != Step::Await
                && progress.step() != Step::Abort
        });
        self.restore_plan(unused.and_then(|progress| progress.replaced_plan.clone()));
        self.state.queue.retain(|it| it.operation_id != id);
    }

    pub fn cancel(&mut self, id: u64, reason: &str, now_ms: i64) {
        self.add_error(id, &Problem::new(ErrorCode::Cancelled, reason));
        self.end(id, Status::Cancelled, now_ms);
    }

    /// The snapshot that has the latest state of an application without a job.
    pub fn snapshot_of_latest(&self) -> Option<&v1::ApplicationSnapshot> {
        let point = self.state.resume.as_ref()?;
        self.snapshots.iter().find(|snapshot| {
            let is_copy = matches!(snapshot.trigger(), Trigger::Stop | Trigger::Update)
                && snapshot.created_ms == point.created_ms;
            (is_copy || snapshot.path == point.path)
                && snapshot.status() != SnapshotStatus::Deleting
        })
    }

    /// Whether a snapshot has this name, or will get it.
    pub fn has_snapshot_name(&self, name: &str) -> bool {
        self.snapshots.iter().any(|it| it.name == name)
            || self.state.queue.iter().any(|it| it.snapshot == name)
    }

    /// An unused name such as `update-20260102-030405`.
    pub fn new_snapshot_name(&self, prefix: &str, now_ms: i64) -> String {
        let time = DateTime::from_timestamp_millis(now_ms).unwrap_or_default();
        let stem = format!("{prefix}-{}", time.format("%Y%m%d-%H%M%S"));
        let (mut name, mut number) = (stem.clone(), 1);
        while self.has_snapshot_name(&name) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        name
    }

    /// An unused name for an automatic or scheduled snapshot.
    pub fn new_system_snapshot_name(&self, prefix: &str, now_ms: i64) -> String {
        if !self.has_standalone_policy() {
            return self.new_snapshot_name(prefix, now_ms);
        }
        // The ID makes the name unique in the cluster.
        let id = layout::id(&self.state.directory);
        self.new_snapshot_name(&format!("{SYSTEM_PREFIX}-{id}-{prefix}"), now_ms)
    }

    pub fn has_standalone_policy(&self) -> bool {
        let spec = self.spec(self.state.version);
        spec.is_some_and(|spec| spec.has_standalone_snapshots())
    }

    /// Lists a snapshot that the operation is going to take.
    pub fn add_snapshot(&mut self, mut snapshot: v1::ApplicationSnapshot, id: u64, now_ms: i64) {
        let version = self.version(snapshot.version);
        let inherited = version.map(|it| metadata::for_snapshots(&it.annotations));
        for (key, value) in inherited.unwrap_or_default() {
            snapshot.annotations.entry(key).or_insert(value);
        }
        snapshot.set_status(SnapshotStatus::Creating);
        snapshot.path = layout::snapshot(&self.home(), id, &snapshot.name, 0);
        snapshot.operations = vec![v1::SnapshotOperation {
            application_operation: id,
            ..self.new_snapshot_operation(SnapshotKind::Create, now_ms)
        }];
        self.snapshots.push(snapshot);
    }

    pub fn new_snapshot_operation(
        &mut self,
        kind: SnapshotKind,
        now_ms: i64,
    ) -> v1::SnapshotOperation {
        let prefix = match kind {
            SnapshotKind::Export => "export",
            SnapshotKind::Delete => "delete",
            SnapshotKind::Create | SnapshotKind::Unspecified => "create",
        };
        self.state.last_snapshot_operation += 1;
        let id = layout::id(&self.state.directory);
        let number = self.state.last_snapshot_operation;
        v1::SnapshotOperation {
            id: format!("{prefix}-{id}-{number}"),
            kind: kind.into(),
            status: Status::InProgress.into(),
            started_ms: now_ms,
            ..Default::default()
        }
    }

    /// Its files are deleted as soon as nothing needs them.
    pub fn mark_for_deletion(&mut self, name: &str, now_ms: i64) {
        let snapshot = self.snapshot_mut(name);
        if snapshot.is_none_or(|it| it.status() == SnapshotStatus::Deleting) {
            return;
        }
        let deletion = self.new_snapshot_operation(SnapshotKind::Delete, now_ms);
        if let Some(snapshot) = self.snapshot_mut(name) {
            snapshot.set_status(SnapshotStatus::Deleting);
            snapshot.operations.push(deletion);
        }
    }

    /// Whether a job starts or may start from the savepoint at this path.
    pub fn starts_from(&self, path: &str) -> bool {
        record::start_locations(&self.state, &self.snapshots)
            .any(|location| layout::is_same(location, path))
    }
}

/// The snapshot's operation of this kind that is in progress.
pub(super) fn in_progress(
    snapshot: &v1::ApplicationSnapshot,
    kind: SnapshotKind,
) -> Option<&v1::SnapshotOperation> {
    let mut operations = snapshot.operations.iter();
    operations.find(|it| it.kind() == kind && it.status() == Status::InProgress)
}

/// Ends the snapshot's operation of this kind. It has failed if there is an error.
pub(super) fn end_snapshot_operation(
    snapshot: &mut v1::ApplicationSnapshot,
    kind: SnapshotKind,
    error: Option<&str>,
    now_ms: i64,
) {
    for operation in &mut snapshot.operations {
        if operation.kind() == kind && operation.status() == Status::InProgress {
            operation.set_status(error.map_or(Status::Successful, |_| Status::Failed));
            operation.error = shortened(error.unwrap_or_default());
            operation.ended_ms = now_ms;
        }
    }
}

pub(super) fn shortened(text: &str) -> String {
    if text.len() <= TEXT_BYTES_MAX {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(TEXT_BYTES_MAX);
    weir_common::row_values::close(format!("{}...", &text[..end]))
}
