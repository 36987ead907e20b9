//! Names of all metrics; docs/reference/metrics.md lists the same ones. Prometheus' conventions: unit last, `_total` for counters.

/// Labels of a subtask's metrics: `job`, `vertex`, `subtask`.
pub const RECORDS_IN: &str = "weir_records_in_total";
/// See [`RECORDS_IN`].
pub const RECORDS_OUT: &str = "weir_records_out_total";
/// Arrow bytes into a subtask.
pub const BYTES_IN: &str = "weir_bytes_in_total";
/// Arrow bytes out of a subtask.
pub const BYTES_OUT: &str = "weir_bytes_out_total";
/// Time in operators.
pub const BUSY: &str = "weir_busy_milliseconds_total";
/// Time waiting for room in an output.
pub const BACKPRESSURED: &str = "weir_backpressured_milliseconds_total";
/// Time without input.
pub const IDLE: &str = "weir_idle_milliseconds_total";
/// Wall clock minus watermark.
pub const WATERMARK_LAG: &str = "weir_watermark_lag_milliseconds";
/// Rows that came after their window was closed.
pub const LATE_RECORDS: &str = "weir_late_records_total";
/// Records that could not be decoded and were skipped.
pub const DECODE_ERRORS: &str = "weir_decode_errors_total";
/// How far reading is behind the newest record of a shard; labels `job`, `table`, `subtask`, `stream`, `shard`.
pub const MILLIS_BEHIND_LATEST: &str = "weir_millis_behind_latest";
/// Labels of what a sink sends by requests: `job`, `table`, `subtask`. Flink's numRecordsSend.
pub const SENT_RECORDS: &str = "weir_sent_records_total";
/// Flink's numBytesSend.
pub const SENT_BYTES: &str = "weir_sent_bytes_total";
/// Records that a request did not write, once each time: Flink's numRecordsSendErrors.
pub const SEND_ERRORS: &str = "weir_send_errors_total";
/// Records that a service refused for good and that were left out.
pub const REFUSED_RECORDS: &str = "weir_refused_records_total";
/// How long the last request took: Flink's currentSendTime.
pub const SEND_TIME: &str = "weir_send_time_milliseconds";
/// Records of a source's splits that are not read yet: labels `job`, `table`, `subtask`.
pub const PENDING_RECORDS: &str = "weir_pending_records";
/// The same of the Kafka partition that has most of them.
pub const RECORDS_LAG_MAX: &str = "weir_records_lag_max";
/// Bytes of keyed state of a subtask (RocksDB files and memtables).
pub const STATE_BYTES: &str = "weir_state_bytes";
/// Bytes of the working sets of a subtask's operators, in memory.
pub const WORKING_SET_BYTES: &str = "weir_working_set_bytes";
/// What a task manager's memory is used for (label `holder`).
pub const MEMORY_BYTES: &str = "weir_memory_bytes";
/// How much of it each holder may take (label `holder`).
pub const MEMORY_LIMIT_BYTES: &str = "weir_memory_limit_bytes";
/// How long barriers held a vertex' stream up: labels `job`, `vertex`.
pub const CHECKPOINT_SYNC: &str = "weir_checkpoint_sync_milliseconds";
/// Labels of checkpoint metrics: `job`.
pub const CHECKPOINT_DURATION: &str = "weir_checkpoint_duration_milliseconds";
/// Size of the last completed checkpoint.
pub const CHECKPOINT_SIZE: &str = "weir_checkpoint_size_bytes";
/// Newly uploaded bytes of the last completed checkpoint.
pub const CHECKPOINT_UPLOADED: &str = "weir_checkpoint_uploaded_bytes";
/// Rows in flight in the last completed checkpoint, encoded.
pub const CHECKPOINT_IN_FLIGHT: &str = "weir_checkpoint_in_flight_bytes";
/// From the first to the last barrier, of each subtask.
pub const CHECKPOINT_ALIGNMENT: &str = "weir_checkpoint_alignment_milliseconds";
/// Completed checkpoints.
pub const CHECKPOINTS_COMPLETED: &str = "weir_checkpoints_completed_total";
/// Failed or timed-out checkpoints.
pub const CHECKPOINTS_FAILED: &str = "weir_checkpoints_failed_total";
/// Restarts of a job because of failures.
pub const JOB_RESTARTS: &str = "weir_job_restarts_total";
/// Jobs by state (label `state`).
pub const JOBS: &str = "weir_jobs";
/// Registered task managers.
pub const TASK_MANAGERS: &str = "weir_task_managers";
/// 1 on the leading job manager.
pub const RAFT_LEADER: &str = "weir_raft_leader";
/// Raft term.
pub const RAFT_TERM: &str = "weir_raft_term";
/// Latency of calls made, label `method`.
pub const RPC_LATENCY: &str = "weir_rpc_latency_milliseconds";
/// Calls and messages refused because of an older attempt or term, label `what`.
pub const FENCED: &str = "weir_fenced_total";
