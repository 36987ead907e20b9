//! Requests to create, import, export and delete snapshots.

use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;
use weir_proto::v1::application_snapshot::{Status, Trigger};
use weir_proto::v1::snapshot_operation::Kind::Export;

use super::{Answer, Intake, progress};
use crate::reconcile::draft::{SYSTEM_PREFIX, in_progress};
use crate::reconcile::metadata::{check_annotations, check_tags};
use crate::reconcile::record::target_number;
use crate::reconcile::{Command, RecordExt as _, Refusal, layout};
use crate::spec::{DESCRIPTION_MAX, check_snapshot_name};

const NAMED_SNAPSHOTS_MAX: usize = 1000;
const EXPORTS_KEPT: usize = 10;
const DESTINATION_BYTES_MAX: usize = 900;

impl Intake<'_> {
    /// Such requests are also served while the application is being deleted.
    pub(super) fn concerns_standalone_snapshot(&self) -> bool {
        let name = match &self.request.command {
            Command::DeleteSnapshot {
                name,
                standalone: true,
                ..
            }
            | Command::ExportSnapshot { name, .. } => name,
            Command::UpdateMetadata(change) => &change.snapshot,
            _ => return false,
        };
        self.record.snapshot(name).is_some_and(|it| it.standalone)
    }

    pub(super) fn snapshot(&mut self, new: &v1::ApplicationSnapshot) -> Result<Answer, Refusal> {
        let prefix = match new.standalone {
            true => format!("snapshot-{}", layout::id(&self.draft.state.directory)),
            false => "snapshot".to_owned(),
        };
        let snapshot = v1::ApplicationSnapshot {
            name: match new.name.as_str() {
                "" => self.draft.new_snapshot_name(&prefix, self.now_ms),
                name => name.to_owned(),
            },
            trigger: Trigger::User.into(),
            version: target_number(&self.draft.state),
            created_ms: self.now_ms,
            keep_on_failure: new.keep_on_failure || new.standalone,
            ..new.clone()
        };
        check_fields(&snapshot)?;
        self.check_room(&snapshot)?;
        if !self.will_run() {
            return Err(Refusal::NotRunning(self.record.name.clone()));
        }
        let mut progress = progress(Kind::Snapshot);
        progress.snapshot.clone_from(&snapshot.name);
        let id = self.draft.state.last_operation_id + 1;
        self.draft.add_snapshot(snapshot, id, self.now_ms);
        Ok(Answer::Queue(progress))
    }

    pub(super) fn import(
        &mut self,
        new: &v1::ApplicationSnapshot,
        source: &str,
    ) -> Result<Answer, Refusal> {
        assert!(self.record.is_remainder() && self.record.revision == 0);
        let snapshot = v1::ApplicationSnapshot {
            trigger: Trigger::User.into(),
            created_ms: self.now_ms,
            standalone: true,
            keep_on_failure: true,
            ..new.clone()
        };
        check_fields(&snapshot)?;
        if source.len() > DESTINATION_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "source: must not be longer than {DESTINATION_BYTES_MAX} bytes"
            )));
        }
        self.draft.state.created_ms = self.now_ms;
        self.draft.add_snapshot(snapshot, 0, self.now_ms);
        let snapshots = self.draft.snapshots.iter_mut();
        for creation in snapshots.flat_map(|snapshot| &mut snapshot.operations) {
            source.clone_into(&mut creation.source);
            creation.request_id.clone_from(&self.request.request_id);
        }
        Ok(Answer::Nothing)
    }

    fn check_room(&self, new: &v1::ApplicationSnapshot) -> Result<(), Refusal> {
        if self.draft.has_snapshot_name(&new.name) {
            return Err(Refusal::SnapshotExists(new.name.clone()));
        }
        let snapshots = self.record.snapshots.iter();
        let mut named = snapshots.filter(|it| it.trigger() == Trigger::User);
        if named.clone().count() >= NAMED_SNAPSHOTS_MAX {
            return Err(Refusal::TooManySnapshots(NAMED_SNAPSHOTS_MAX));
        }
        match named.find(|it| new.standalone && it.standalone && it.status() == Status::Creating) {
            Some(other) => Err(Refusal::Limit(format!(
                "the application is still creating snapshot '{}'; try again when it is ready",
                other.name
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn delete_snapshot(
        &mut self,
        name: &str,
        created_ms: i64,
        standalone: bool,
    ) -> Result<Answer, Refusal> {
        let Some(snapshot) = self.record.snapshot(name) else {
            return Err(Refusal::no_snapshot(self.record.application_name(), name));
        };
        if created_ms != 0 && created_ms != snapshot.created_ms {
            return Err(Refusal::WrongCreationTime(format!("snapshot '{name}'")));
        }
        if snapshot.status() == Status::Creating {
            return Err(Refusal::SnapshotNotReady(name.to_owned()));
        }
        // The job manager checks a standalone snapshot against all applications.
        if !standalone && self.draft.starts_from(&snapshot.path) {
            return Err(Refusal::SnapshotInUse(name.to_owned()));
        }
        self.draft.mark_for_deletion(name, self.now_ms);
        if standalone {
            return Ok(Answer::Nothing);
        }
        let mut progress = progress(Kind::DeleteSnapshot);
        name.clone_into(&mut progress.snapshot);
        Ok(Answer::Queue(progress))
    }

    pub(super) fn export(
        &mut self,
        name: &str,
        destination: &str,
        is_canonical: bool,
    ) -> Result<Answer, Refusal> {
        let Some(snapshot) = self.record.snapshot(name) else {
            return Err(Refusal::no_snapshot(self.record.application_name(), name));
        };
        let request_id = &self.request.request_id;
        let mut known = snapshot.operations.iter();
        if !request_id.is_empty() && known.any(|it| it.request_id == *request_id) {
            return Ok(Answer::Nothing);
        }
        check_exportable(snapshot, destination)?;
        let mut export = self.draft.new_snapshot_operation(Export, self.now_ms);
        export.path = format!("{}/{}", destination.trim_end_matches('/'), export.id);
        export.request_id.clone_from(request_id);
        export.canonical = is_canonical;
        if let Some(snapshot) = self.draft.snapshot_mut(name) {
            let operations = &mut snapshot.operations;
            let is_export = |it: &v1::SnapshotOperation| it.kind() == Export;
            if operations.iter().filter(|it| is_export(it)).count() >= EXPORTS_KEPT
                && let Some(oldest) = operations.iter().position(is_export)
            {
                operations.remove(oldest);
            }
            operations.push(export);
        }
        Ok(Answer::Nothing)
    }
}

fn check_fields(snapshot: &v1::ApplicationSnapshot) -> Result<(), Refusal> {
    let name = &snapshot.name;
    check_snapshot_name(name).map_err(|error| Refusal::Invalid(format!("snapshot: {error}")))?;
    if snapshot.standalone && name.to_ascii_uppercase().starts_with(SYSTEM_PREFIX) {
        return Err(Refusal::Invalid(format!(
            "snapshot: names that start with {SYSTEM_PREFIX} are reserved for automatic snapshots"
        )));
    }
    if snapshot.description.chars().count() > DESCRIPTION_MAX {
        return Err(Refusal::Invalid(format!(
            "description: must not be longer than {DESCRIPTION_MAX} characters"
        )));
    }
    check_tags(&snapshot.tags)?;
    check_annotations(&snapshot.annotations)
}

fn check_exportable(snapshot: &v1::ApplicationSnapshot, destination: &str) -> Result<(), Refusal> {
    let name = &snapshot.name;
    if destination.len() > DESTINATION_BYTES_MAX {
        return Err(Refusal::Invalid(format!(
            "destination: must not be longer than {DESTINATION_BYTES_MAX} bytes"
        )));
    }
    if snapshot.status() != Status::Ready {
        return Err(Refusal::SnapshotNotReady(name.clone()));
    }
    match in_progress(snapshot, Export) {
        Some(_) => Err(Refusal::Limit(format!(
            "snapshot '{name}' is being exported; try again when that export has ended"
        ))),
        None => Ok(()),
    }
}
