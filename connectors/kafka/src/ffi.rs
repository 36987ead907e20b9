//! The calls of librdkafka that the `rdkafka` crate does not wrap. This is the only `unsafe` code in Weir.

#![allow(unsafe_code)]

pub mod consume;
pub mod produce;
