//! Flink's `_metadata` file, in the versions 4 and 5.

use bytes::{BufMut as _, Bytes};
use weir_common::key_group::KeyGroup;
use weir_snapshot::flink::MAGIC;

use crate::Result;
use crate::blob::List;
use crate::data::DataOutput as _;

const NULL_HANDLE: u8 = 0;
const BYTE_STREAM_HANDLE: u8 = 1;
const KEY_GROUPS_HANDLE: u8 = 3;
const OPERATOR_STATE_HANDLE: u8 = 4;
const RELATIVE_FILE_HANDLE: u8 = 6;
const SAVEPOINT_KEY_GROUPS_HANDLE: u8 = 7;
/// In place of the number of subtasks.
const FULLY_FINISHED: i32 = -1;
/// The optional `CheckpointProperties`, in Java's object serialization.
const NULL_OBJECT: [u8; 5] = [0xAC, 0xED, 0x00, 0x05, 0x70];
/// Flink's Table API has names of any length.
const NAME_CHARACTERS: usize = 1000;

pub(crate) enum Stream {
    Inline { name: String, content: Bytes },
    File { name: String, size_bytes: u64 },
}

pub(crate) struct KeyGroups {
    pub first: KeyGroup,
    pub offsets: Vec<i64>,
    pub stream: Stream,
}

pub(crate) struct Lists {
    pub lists: Vec<List>,
    pub stream: Stream,
}

pub(crate) struct Subtask {
    pub managed: Option<Lists>,
    pub raw: Option<Lists>,
    pub keyed: Option<KeyGroups>,
    pub raw_keyed: Option<KeyGroups>,
}

pub(crate) struct Operator {
    pub id: [u8; 16],
    pub name: String,
    pub uid: String,
    pub max_parallelism: u32,
    pub coordinator: Option<Stream>,
    /// `None` for one that has finished.
    pub subtasks: Vec<Option<Subtask>>,
}

/// Flink 2 has version 5, which adds the names of operators.
pub(crate) fn encode(
    checkpoint_id: u64,
    operators: &[Operator],
    is_flink_1: bool,
) -> Result<Bytes> {
    let mut buffer = MAGIC.to_vec();
    buffer.put_i32(if is_flink_1 { 4 } else { 5 });
    buffer.put_u64(checkpoint_id);
    // No state of master hooks.
    buffer.put_count(0)?;
    buffer.put_count(operators.len())?;
    for operator in operators {
        if !is_flink_1 {
            buffer.put_utf(&String::from_iter(
                operator.name.chars().take(NAME_CHARACTERS),
            ))?;
            buffer.put_utf(&operator.uid)?;
        }
        put_operator(&mut buffer, operator)?;
    }
    buffer.put_slice(&NULL_OBJECT);
    Ok(buffer.into())
}

fn put_operator(buffer: &mut Vec<u8>, operator: &Operator) -> Result<()> {
    buffer.put_slice(&operator.id);
    buffer.put_count(operator.subtasks.len())?;
    buffer.put_u32(operator.max_parallelism);
    if operator.subtasks.iter().all(Option::is_none) {
        buffer.put_u8(NULL_HANDLE);
        buffer.put_i32(FULLY_FINISHED);
        return Ok(());
    }
    match &operator.coordinator {
        Some(stream) => put_stream(buffer, stream)?,
        None => buffer.put_u8(NULL_HANDLE),
    }
    buffer.put_count(operator.subtasks.len())?;
    for (index, subtask) in (0..).zip(&operator.subtasks) {
        let Some(subtask) = subtask else {
            buffer.put_i32(-index - 1);
            continue;
        };
        buffer.put_i32(index);
        put_lists(buffer, subtask.managed.as_ref())?;
        put_lists(buffer, subtask.raw.as_ref())?;
        put_key_groups(buffer, SAVEPOINT_KEY_GROUPS_HANDLE, subtask.keyed.as_ref())?;
        put_key_groups(buffer, KEY_GROUPS_HANDLE, subtask.raw_keyed.as_ref())?;
        // No in-flight records, neither of inputs nor of outputs.
        buffer.put_count(0)?;
        buffer.put_count(0)?;
    }
    Ok(())
}

fn put_lists(buffer: &mut Vec<u8>, handle: Option<&Lists>) -> Result<()> {
    buffer.put_count(handle.iter().len())?;
    let Some(handle) = handle else {
        return Ok(());
    };
    buffer.put_u8(OPERATOR_STATE_HANDLE);
    buffer.put_count(handle.lists.len())?;
    for list in &handle.lists {
        buffer.put_utf(&list.name)?;
        buffer.put_u8(list.mode);
        buffer.put_offsets(&list.offsets)?;
    }
    put_stream(buffer, &handle.stream)
}

fn put_key_groups(buffer: &mut Vec<u8>, kind: u8, handle: Option<&KeyGroups>) -> Result<()> {
    let Some(handle) = handle else {
        buffer.put_u8(NULL_HANDLE);
        return Ok(());
    };
    buffer.put_u8(kind);
    buffer.put_i32(handle.first.into());
    buffer.put_offsets(&handle.offsets)?;
    put_stream(buffer, &handle.stream)
}

fn put_stream(buffer: &mut Vec<u8>, stream: &Stream) -> Result<()> {
    match stream {
        Stream::Inline { name, content } => {
            buffer.put_u8(BYTE_STREAM_HANDLE);
            buffer.put_utf(name)?;
            buffer.put_sized(content)
        }
        Stream::File { name, size_bytes } => {
            buffer.put_u8(RELATIVE_FILE_HANDLE);
            buffer.put_utf(name)?;
            buffer.put_u64(*size_bytes);
            Ok(())
        }
    }
}
