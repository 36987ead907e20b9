//! The requests that wait for an answer from a job. Pure.

use std::collections::HashMap;

use tokio::sync::oneshot;
use weir_job::rescale::Rescale;
use weir_proto::v1;

use super::action::{Input, Output, Stop};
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

pub(super) type Reply<T> = oneshot::Sender<Result<T, JobError>>;

pub(super) enum Request {
    Savepoint {
        directory: String,
        reply: Reply<String>,
    },
    Stop {
        stop: Stop,
        reply: Reply<String>,
    },
    Rescale {
        rescale: Rescale,
        reply: Reply<Option<String>>,
    },
    Cancel {
        reply: Reply<()>,
    },
}

#[derive(Default)]
pub(super) struct PendingRequests {
    savepoints: HashMap<Ticket, Reply<String>>,
    last_ticket: u64,
    stops: Vec<Reply<String>>,
    rescales: Vec<Reply<Option<String>>>,
    cancellations: Vec<Reply<()>>,
}

impl PendingRequests {
    /// Returns the input that tells the job about the request.
    pub fn add(&mut self, request: Request) -> Input {
        match request {
            Request::Savepoint { directory, reply } => {
                self.last_ticket += 1;
                let ticket = Ticket(self.last_ticket);
                self.savepoints.insert(ticket, reply);
                Input::Savepoint(ticket, directory)
            }
            Request::Stop { stop, reply } => {
                self.stops.push(reply);
                Input::Stop(stop)
            }
            Request::Rescale { rescale, reply } => {
                self.rescales.push(reply);
                Input::Rescale(rescale)
            }
            Request::Cancel { reply } => {
                self.cancellations.push(reply);
                Input::Cancel
            }
        }
    }

    pub fn has_cancellation(&self) -> bool {
        !self.cancellations.is_empty()
    }

    pub fn answer(&mut self, output: Output) {
        match output {
            Output::Savepoint(ticket, result) => {
                reply(self.savepoints.remove(&ticket), result.map_err(failed));
            }
            Output::Stopped(result) => reply(self.stops.drain(..), result.map_err(failed)),
            Output::StopRefused(reason) => reply(self.stops.pop(), Err(failed(reason))),
            Output::Rescaled(result) => {
                let restart = result.map(|reason| (!reason.is_empty()).then_some(reason));
                reply(self.rescales.drain(..), restart.map_err(failed));
            }
            Output::RescaleAnswered(result) => {
                reply(self.rescales.pop(), result.map(|()| None).map_err(failed));
            }
        }
    }

    /// Their outcome is unknown, so their senders must ask again. A cancellation is simply repeated.
    pub fn abandon(&mut self) {
        self.savepoints.clear();
        self.stops.clear();
        self.rescales.clear();
    }

    pub fn answer_all(mut self, state: v1::JobState) {
        assert!(has_ended(state), "the job can still answer");
        let ended = failed(format!("the job is {}", state_name(state)));
        if state == v1::JobState::Canceled {
            reply(self.cancellations.drain(..), Ok(()));
        }
        reply(self.cancellations, Err(ended.clone()));
        reply(self.stops, Err(ended.clone()));
        reply(self.rescales, Err(ended.clone()));
        reply(self.savepoints.into_values(), Err(ended));
    }
}

fn failed(reason: String) -> JobError {
    JobError::Failed { reason }
}

fn reply<T: Clone>(replies: impl IntoIterator<Item = Reply<T>>, result: Result<T, JobError>) {
    for reply in replies {
        // The sender may have given up.
        reply.send(result.clone()).ok();
    }
}
