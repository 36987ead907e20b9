//! Generates UUIDs.

use arrow::array::ArrayRef;
use datafusion_common::Result;
use rand::RngExt as _;
use uuid::Builder;
use uuid::fmt::Hyphenated;
use weir_dataflow::types::LogicalType;
use weir_dataflow::uuids;

use super::call::{Call, extended, texts};
use super::clock::now_ms;
use super::function::Function;

pub(super) fn functions() -> Vec<Function> {
    let functions = [
        Function::new("UUID", &[], LogicalType::Char(36), random_texts),
        Function::new("UUID_V4", &[], LogicalType::Uuid, random),
        Function::new("UUID_V7", &[], LogicalType::Uuid, timed),
    ];
    Vec::from(functions.map(|function| function.volatile().never_null()))
}

fn random_texts(call: &Call) -> Result<ArrayRef> {
    // `Uuid::new_v4` makes a system call each time. This generator is cryptographic too.
    let mut random = rand::rng();
    texts(call.rows, |_, out| {
        let id = Builder::from_random_bytes(random.random()).into_uuid();
        id.hyphenated()
            .encode_lower(extended(out, Hyphenated::LENGTH));
        Some(())
    })
}

fn random(call: &Call) -> Result<ArrayRef> {
    let mut random = rand::rng();
    Ok(column(call, || Builder::from_random_bytes(random.random())))
}

fn timed(call: &Call) -> Result<ArrayRef> {
    let mut random = rand::rng();
    let time_ms = u64::try_from(now_ms()).unwrap_or_default();
    Ok(column(call, || {
        Builder::from_unix_timestamp_millis(time_ms, &random.random::<[u8; 10]>())
    }))
}

fn column(call: &Call, mut next: impl FnMut() -> Builder) -> ArrayRef {
    uuids::column((0..call.rows).map(|_| Some(next().into_uuid().into_bytes())))
}
