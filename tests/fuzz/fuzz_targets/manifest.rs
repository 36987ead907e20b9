//! Reads a snapshot manifest and inspects it as a restore does.
#![no_main]

use prost::Message;
use weir_proto::v1::Manifest;
use weir_snapshot::{manifest, recovery};

const HEADER_BYTES: usize = 20;
const CHECKSUM_BYTES: usize = 8;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _ = manifest::decode(input);
    // A mutated file fails its checksum, so its payload is also read with a valid one.
    let payload = input.get(HEADER_BYTES..input.len().saturating_sub(CHECKSUM_BYTES));
    let Ok(message) = Manifest::decode(payload.unwrap_or_default()) else {
        return;
    };
    let encoded = manifest::encode(&message);
    let decoded = manifest::decode(&encoded).expect("an encoded manifest decodes");
    assert_eq!(manifest::encode(&decoded), encoded);
    let has_files = manifest::files(&decoded).next().is_some();
    assert_eq!(recovery::missing_or_cut(&decoded, &[]).is_some(), has_files);
});
