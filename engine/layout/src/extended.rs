//! Sums that their described encoding cannot hold.
//!
//! Such a sum is stored as a [`mark`], followed by a length, the nearest DOUBLE, and the exact value in a form that only the operator
//! reads. Its entry starts with [`VERSION`], which releases before 0.4.0 refuse. Descriptions are not affected, so the snapshots of
//! those releases need no migration, even where they have no description.

use weir_proto::v1::StateEncoding;

/// The first byte of a value that has an extended sum.
pub const VERSION: u8 = 2;

/// Bytes that no ordinary sum starts with; `None` if the encoding is not one of sums.
#[inline]
pub fn mark(encoding: StateEncoding) -> Option<&'static [u8]> {
    /// Arithmetic yields only quiet NaNs.
    const SIGNALING_NAN: [u8; 8] = 0x7ff0_0000_5745_4952_u64.to_le_bytes();
    const BEYOND_DECIMALS: [u8; 16] = i128::MIN.to_le_bytes();
    match encoding {
        // Zero with a needless second byte.
        StateEncoding::Varint => Some(&[0x80, 0]),
        StateEncoding::Float64 => Some(&SIGNALING_NAN),
        StateEncoding::DecimalSum => Some(&BEYOND_DECIMALS),
        _ => None,
    }
}

/// What follows the mark, if the bytes start with one.
#[inline]
pub fn behind_mark(encoding: StateEncoding, bytes: &[u8]) -> Option<&[u8]> {
    bytes.strip_prefix(mark(encoding)?)
}
