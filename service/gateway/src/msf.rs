//! The management API of Amazon Managed Service for Apache Flink (`kinesisanalyticsv2`, AWS JSON 1.1).
//!
//! `operations` makes the gRPC calls. The other modules translate, and do no I/O.

mod advice;
mod arn;
mod constraint;
mod definition;
mod describe;
mod error;
mod history;
mod model;
mod operations;
mod paging;
mod precondition;
mod restore;
mod snapshot;
mod tags;
mod wire;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::post;
use bytes::Bytes;
use http::HeaderMap;
use uuid::Uuid;

use self::advice::RunMember;
use self::error::Error;
use self::operations::Call;
use crate::{Caller, Gateway, Refusal};

pub fn routes() -> Router<Gateway> {
    Router::new().route("/", post(handle))
}

pub fn refuse(refusal: &Refusal) -> Response {
    wire::respond(Err(refusal.into()), Uuid::new_v4())
}

async fn handle(
    State(gateway): State<Gateway>,
    caller: Caller,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let id = Uuid::new_v4();
    let answer = async {
        let operation = wire::operation(&headers)?;
        let call = Call {
            request_id: history::request_id(operation, wire::invocation(&headers).unwrap_or(id)),
            gateway,
            caller,
        };
        let member = match operation {
            "StartApplication" => RunMember::OfStart,
            _ => RunMember::OfUpdate,
        };
        let output = call.perform(operation, body).await;
        let mut output = output.map_err(|error| error.reworded(member))?;
        wire::remove_nulls(&mut output);
        Ok::<_, Error>(output)
    };
    wire::respond(answer.await, id)
}
