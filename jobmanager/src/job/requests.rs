//! The requests that wait for an answer from a job. Pure.

use tokio::sync::oneshot;
use weir_proto::v1;

use super::action::Output;
use crate::checkpoint::coordinator::Ticket;
use crate::raft::meta::view::{has_ended, state_name};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// The driver has ended or reloaded the job, so the outcome is unknown.
    #[error("the job is temporarily unavailable during a leader change; try again")]
    Gone,
    #[error("the job's request queue is full; try again")]
    Busy,
    /// The job has refused the request, or has failed to fulfill it.
    #[error("{reason}")]
    Failed { reason: String },
}

/// What a request is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Savepoint(Ticket),
    Stop,
    Rescale,
    Cancel,
}

pub(super) struct Request {
    pub subject: Subject,
    pub reply: oneshot::Sender<Result<String, JobError>>,
}

impl Request {
    fn answer(self, result: Result<String, String>) {
        let result = result.map_err(|reason| JobError::Failed { reason });
        // The sender may have given up.
        self.reply.send(result).ok();
    }
}

/// Oldest first.
#[derive(Default)]
pub(super) struct PendingRequests(Vec<Request>);

impl PendingRequests {
    pub fn add(&mut self, request: Request) {
        self.0.push(request);
    }

    pub fn has_cancellation(&self) -> bool {
        self.0
            .iter()
            .any(|request| request.subject == Subject::Cancel)
    }

    pub fn answer(&mut self, output: Output) {
        match output {
            Output::Savepoint(ticket, result) => {
                self.answer_each(Subject::Savepoint(ticket), &result)
            }
            Output::Stopped(result) => self.answer_each(Subject::Stop, &result),
            Output::Rescaled(result) => self.answer_each(Subject::Rescale, &result),
            Output::StopRefused(reason) => self.answer_last(Subject::Stop, Err(reason)),
            Output::RescaleAnswered(result) => {
                self.answer_last(Subject::Rescale, result.map(|()| String::new()))
            }
        }
    }

    fn answer_each(&mut self, subject: Subject, result: &Result<String, String>) {
        for request in self.0.extract_if(.., |request| request.subject == subject) {
            request.answer(result.clone());
        }
    }

    fn answer_last(&mut self, subject: Subject, result: Result<String, String>) {
        if let Some(last) = self.0.iter().rposition(|it| it.subject == subject) {
            self.0.remove(last).answer(result);
        }
    }

    /// Their outcome is unknown, so their senders must ask again. A cancellation is simply repeated.
    pub fn abandon(&mut self) {
        self.0.retain(|request| request.subject == Subject::Cancel);
    }

    pub fn answer_all(mut self, state: v1::JobState) {
        assert!(has_ended(state), "the job can still answer");
        if state == v1::JobState::Canceled {
            self.answer_each(Subject::Cancel, &Ok(String::new()));
        }
        for request in self.0 {
            request.answer(Err(format!("the job is {}", state_name(state))));
        }
    }
}
