//! Takes the next step of an operation.

use weir_proto::v1;

use super::operation::{
    BackfillStep, DeleteStep, Operation, SnapshotStep, StartStep, StopStep, SwitchStep,
};
use super::undo_choice_of_state;
use super::world::{Pass, failure};

impl Pass<'_> {
    pub(super) fn advance(&mut self, progress: &mut v1::OperationProgress) {
        let Some(operation) = Operation::decode(progress) else {
            let error = failure("the stored operation is not valid; repeat the command");
            return self.fail(progress, &error);
        };
        match operation {
            Operation::Rollback(SwitchStep::Begin)
            | Operation::Backfill {
                is_rollback: true,
                step: BackfillStep::Begin,
            } => {
                // An operation before it may have replaced the state since the request.
                undo_choice_of_state(&mut self.draft.state);
                self.begin_switch(progress);
            }
            Operation::Create(step)
            | Operation::Start(step)
            | Operation::Update(step)
            | Operation::Rescale(step)
            | Operation::Rollback(step) => self.advance_switch(progress, step),
            Operation::Backfill { step, .. } => self.advance_backfill(progress, step),
            Operation::Stop(StopStep::EndJob(step)) => {
                if self.end_job(progress, step) {
                    self.complete_stop(progress);
                }
            }
            Operation::Stop(StopStep::AwaitSnapshot) => {
                if !self.is_capturing(progress) || self.gives_way_to(progress).is_some() {
                    self.finish(progress);
                }
            }
            Operation::Delete(DeleteStep::EndJob(step)) => {
                if self.end_job(progress, step) {
                    self.continue_deletion(progress);
                }
            }
            Operation::Delete(DeleteStep::AwaitSnapshot) => self.await_final_snapshot(progress),
            Operation::Delete(DeleteStep::Remove) => self.remove(progress),
            Operation::Snapshot(SnapshotStep::Begin) => self.begin_snapshot(progress),
            Operation::Snapshot(SnapshotStep::Await) => {
                if !self.is_capturing(progress) {
                    self.finish(progress);
                } else {
                    self.give_way_if_stuck(progress);
                }
            }
            Operation::DeleteSnapshot => self.delete_snapshot(progress),
        }
    }

    fn advance_switch(&mut self, progress: &mut v1::OperationProgress, step: SwitchStep) {
        match step {
            SwitchStep::Begin => self.begin_switch(progress),
            SwitchStep::Plan => self.plan(progress),
            SwitchStep::Check => self.check(progress),
            SwitchStep::Reserve => self.reserve(progress),
            SwitchStep::Rescale => self.rescale(progress),
            SwitchStep::EndJob(step) => {
                if self.end_job(progress, step) {
                    self.record_stop();
                    self.enter_launch(progress);
                }
            }
            SwitchStep::StartJob(step) => self.advance_start(progress, step),
        }
    }

    fn advance_backfill(&mut self, progress: &mut v1::OperationProgress, step: BackfillStep) {
        match step {
            BackfillStep::Begin => self.begin_switch(progress),
            BackfillStep::Plan => self.plan(progress),
            BackfillStep::Replay => self.replay(progress),
            BackfillStep::CutOver => self.cut_over(progress),
            BackfillStep::Write => self.write(progress),
            BackfillStep::Abandon => self.after_replay(progress),
            BackfillStep::StartJob(step) => self.advance_start(progress, step),
        }
    }

    fn advance_start(&mut self, progress: &mut v1::OperationProgress, step: StartStep) {
        match step {
            StartStep::Launch => self.launch(progress),
            StartStep::Await => self.await_job(progress),
            StartStep::Abort => self.abort(progress),
            // The job already runs, so the snapshot may also be completed after the operation.
            StartStep::AwaitSnapshot => {
                if !self.is_capturing(progress)
                    || self.gives_way_to(progress).is_some()
                    || self.is_overdue(progress.step_started_ms)
                {
                    self.finish(progress);
                }
            }
        }
    }
}
