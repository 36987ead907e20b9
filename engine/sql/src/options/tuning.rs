//! Flink's settings of how it works inside. They change no result, and Weir has its own ways: they are taken, so that a script runs as it is.

use weir_common::settings::Kind;

use Kind::{AtLeast, Duration, Flag, Memory, OneOf, Text};

/// Keys whose values are looked at.
pub(super) const KEYS: &[(&str, Kind)] = &[
    ("execution.batch-shuffle-mode", Text),
    ("execution.batch-state-backend.enabled", Flag),
    ("execution.checkpointing.cleaner.parallel-mode", Flag),
    ("execution.checkpointing.interval-during-backlog", Duration),
    ("execution.checkpointing.local-backup.enabled", Flag),
    (
        "execution.checkpointing.unaligned.interruptible-timers.enabled",
        Flag,
    ),
    (
        "execution.checkpointing.unaligned.max-subtasks-per-channel-state-file",
        AtLeast(1),
    ),
    (
        "execution.checkpointing.write-buffer-size",
        Memory(u64::MAX),
    ),
    ("execution.shutdown-on-attached-exit", Flag),
    ("execution.state-recovery.from-local", Flag),
    ("pipeline.auto-generate-uids", Flag),
    ("pipeline.closure-cleaner-level", Text),
    ("pipeline.force-avro", Flag),
    ("pipeline.force-kryo", Flag),
    ("pipeline.force-kryo-avro", Flag),
    ("pipeline.generic-types", Flag),
    (
        "pipeline.operator-chaining.chain-operators-with-different-max-parallelism",
        Flag,
    ),
    // A slot is one thread, so separate operators would not run in parallel.
    ("pipeline.operator-chaining.enabled", Flag),
    ("pipeline.serialization-config", Text),
    ("pipeline.vertex-description-mode", Text),
    ("pipeline.vertex-name-include-index-prefix", Flag),
    (
        "pipeline.watermark-alignment.allow-unaligned-source-splits",
        Flag,
    ),
    ("pipeline.watermark-alignment.buffer-size", AtLeast(1)),
    ("sql-client.display.color-schema", Text),
    ("sql-client.display.show-line-numbers", Flag),
    ("table.exec.async-state.enabled", Flag),
    (
        "table.exec.deduplicate.insert-update-after-sensitive-enabled",
        Flag,
    ),
    ("table.exec.disabled-operators", Text),
    ("table.exec.interval-join.min-cleanup-interval", Duration),
    ("table.exec.operator-fusion-codegen.enabled", Flag),
    (
        "table.exec.resource.external-buffer-memory",
        Memory(u64::MAX),
    ),
    ("table.exec.resource.hash-agg.memory", Memory(u64::MAX)),
    ("table.exec.resource.hash-join.memory", Memory(u64::MAX)),
    ("table.exec.resource.sort.memory", Memory(u64::MAX)),
    ("table.exec.sort.async-merge-enabled", Flag),
    ("table.exec.sort.max-num-file-handles", AtLeast(2)),
    ("table.exec.spill-compression.block-size", Memory(u64::MAX)),
    ("table.exec.spill-compression.enabled", Flag),
    ("table.exec.uid.format", Text),
    (
        "table.exec.uid.generation",
        OneOf(&["PLAN_ONLY", "ALWAYS", "DISABLED"]),
    ),
    ("table.exec.unbounded-over.version", OneOf(&["1", "2"])),
    ("table.optimizer.adaptive-broadcast-join.strategy", Text),
    ("table.optimizer.bushy-join-reorder-threshold", AtLeast(0)),
    ("table.optimizer.dynamic-filtering.enabled", Flag),
    ("table.optimizer.join.broadcast-threshold", Text),
    ("table.optimizer.multiple-input-enabled", Flag),
    ("table.optimizer.ptf.max-tables", AtLeast(1)),
    (
        "table.optimizer.reuse-optimize-block-with-digest-enabled",
        Flag,
    ),
    ("table.optimizer.source.report-statistics-enabled", Flag),
    ("table.optimizer.sql2rel.project-merge.enabled", Flag),
    ("table.optimizer.union-all-as-breakpoint-enabled", Flag),
    ("table.resources.download-dir", Text),
];

/// What the keys of whole groups begin with: Flink's processes and where they run, its RocksDB, its ways of batch jobs, and functions in Java.
const GROUPS: &[&str] = &[
    "akka.",
    "classloader.",
    "client.",
    "env.",
    "execution.async-state.",
    "execution.batch.",
    "execution.checkpointing.file-merging.",
    "execution.sort-",
    "execution.sorted-inputs.",
    "jobmanager.adaptive-batch-scheduler.",
    "jobmanager.memory.",
    "kubernetes.",
    "metrics.",
    "pekko.",
    "rest.",
    "state.backend.changelog.",
    "state.backend.rocksdb.",
    "state.changelog.",
    "table.exec.async-ml-predict.",
    "table.exec.async-scalar.",
    "table.exec.async-table.",
    "table.exec.async-vector-search.",
    "table.exec.delta-join.",
    "table.exec.local-hash-agg.adaptive.",
    "table.exec.sink.upsert-materialize-strategy.",
    "table.generated-code.",
    "table.optimizer.runtime-filter.",
    "table.optimizer.skewed-join-optimization.",
    "taskmanager.",
    "yarn.",
];

/// Whether a key is of such a group.
pub(super) fn is_in_group(key: &str) -> bool {
    GROUPS
        .iter()
        .any(|group| key.len() > group.len() && key.starts_with(group))
}
