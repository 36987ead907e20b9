//! Carries the requests of a planner's thread to the task that answers them. Dropping the receiver releases the thread.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use weir_common::problem::ErrorCode;
use weir_planning::Error as PlanningError;
use weir_proto::v1;
use weir_sql::SqlError;
use weir_sql::java::JavaResolver;

use super::object::failed;

pub enum Request {
    Jar(String, Reply<v1::Artifact>),
    Question(Box<v1::JavaQuestion>, Reply<v1::JavaAnswer>),
}

impl Request {
    pub fn refuse(self, message: &str) {
        let error = failed(ErrorCode::Limit, message);
        let refused = match self {
            Self::Jar(_, reply) => reply.send(Err(error)),
            Self::Question(_, reply) => reply.send(Err(error)),
        };
        refused.ok();
    }
}

pub struct Reply<T>(Sender<weir_sql::Result<T>>);

impl<T> Reply<T> {
    /// Also returns a failure, because the planner does not keep its status code.
    pub fn send(self, result: Result<T, PlanningError>) -> Result<(), PlanningError> {
        let (answer, outcome) = match result {
            Ok(value) => (Ok(value), Ok(())),
            Err(error) => (Err(SqlError::new(error.to_string())), Err(error)),
        };
        self.0.send(answer).ok();
        outcome
    }
}

/// The planner waits for each reply, so at most one request is queued.
pub fn channel() -> (Arc<dyn JavaResolver>, UnboundedReceiver<Request>) {
    let (sender, receiver) = unbounded_channel();
    (Arc::new(Relay(sender)), receiver)
}

#[derive(Debug)]
struct Relay(UnboundedSender<Request>);

impl Relay {
    fn call<T>(&self, request: impl FnOnce(Reply<T>) -> Request) -> weir_sql::Result<T> {
        let (reply, result) = std::sync::mpsc::channel();
        self.0.send(request(Reply(reply))).ok();
        result
            .recv()
            .map_err(|_| SqlError::new("planning was cancelled"))?
    }
}

impl JavaResolver for Relay {
    fn jar(&self, path: &str) -> weir_sql::Result<v1::Artifact> {
        self.call(|reply| Request::Jar(path.to_owned(), reply))
    }

    fn ask(&self, question: &v1::JavaQuestion) -> weir_sql::Result<v1::JavaAnswer> {
        self.call(|reply| Request::Question(Box::new(question.clone()), reply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_keeps_its_status_and_an_abandoned_planner_stops_waiting() {
        let (resolver, mut requests) = channel();
        let planner = std::thread::spawn(move || {
            ["a.jar", "b.jar"].map(|path| resolver.jar(path).unwrap_err().message)
        });
        let Some(Request::Jar(_, reply)) = requests.blocking_recv() else {
            panic!("expected a request for a jar");
        };
        let failure = reply
            .send(Err(failed(ErrorCode::Unavailable, "S3 is down")))
            .unwrap_err();
        assert_eq!(
            weir_common::problem::Problem::from(failure).code,
            ErrorCode::Unavailable
        );
        drop(requests.blocking_recv());
        assert_eq!(
            planner.join().unwrap(),
            ["S3 is down", "planning was cancelled"]
        );
    }
}
