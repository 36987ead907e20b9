//! Time, sources and the execution of queries.

use std::time::Duration;

use super::declaration::DefaultValue::{Derived, Unset, Value};
use super::declaration::settings;
use super::kind::Kind::{self, AtLeast, Flag, OneOf, Share, TimeZone};
use crate::impact::Impact::{Operational, Results};
use crate::impact::Rule::{Compared, FromNowOn};

settings! {
    TIME_ZONE: String = "table.local-time-zone" {
        kind: TimeZone,
        default: Value("UTC"),
        impact: Results(FromNowOn),
        description: "The [session time zone](types.md#time-zones), such as `Europe/Berlin` or `GMT+08:00`.",
    }
    COLUMN_EXPANSION: Option<String> = "table.column-expansion-strategy" {
        kind: OneOf(&[
            "EXCLUDE_DEFAULT_VIRTUAL_METADATA_COLUMNS",
            "EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS",
            "EXCLUDE_DEFAULT_VIRTUAL_METADATA_COLUMNS;EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS",
            "EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS;EXCLUDE_DEFAULT_VIRTUAL_METADATA_COLUMNS",
        ]),
        default: Unset,
        impact: Results(Compared),
        description: "The virtual metadata columns that `*` leaves out, also in views: `EXCLUDE_DEFAULT_VIRTUAL_METADATA_COLUMNS` for those \
            without `FROM 'key'`, `EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS` for those with it, or both, separated by `;`.",
    }
    TOLERATED_SHARE: f64 = "table.exec.row-problems.tolerated-share" {
        kind: Share,
        default: Value("0.01"),
        impact: Operational,
        description: "Share of the input, from 0 to 1, above which a [row problem](../operations/row-problems.md#severity) is \
            serious.",
    }
    IDLE_TIMEOUT: Duration = "table.exec.source.idle-timeout" {
        kind: Kind::Duration,
        default: Value("0"),
        impact: Results(Compared),
        description: "Excludes a split from the watermark after this long [without records](../sql/windows.md#idle-sources); 0 means \
            never.",
    }
    WATERMARK_INTERVAL: Duration = "pipeline.auto-watermark-interval" {
        kind: Kind::Duration,
        default: Value("200 ms"),
        impact: Results(Compared),
        description: "The advance in event time above which a watermark is emitted [within a batch](../sql/windows.md#late-rows).",
    }
    CDC_EVENTS_DUPLICATE: Option<bool> = "table.exec.source.cdc-events-duplicate" {
        kind: Flag,
        default: Derived("Depends on the query"),
        impact: Results(Compared),
        description: "Whether tables of change events are [normalized](../connectors/cdc-formats.md#normalization).",
    }
    STATE_TTL: Duration = "table.exec.state.ttl" {
        kind: Kind::Duration,
        default: Value("0"),
        impact: Results(Compared),
        description: "The [time to live](../sql/state.md#time-to-live) of idle state; 0 keeps it forever.",
    }
    BUFFER_TIMEOUT: Option<Duration> = "execution.buffer-timeout.interval" {
        older: ["execution.buffer-timeout"],
        kind: Kind::Duration,
        default: Derived("Depends on the query"),
        impact: Operational,
        description: "How long a source [waits to form larger batches](../operations/latency.md); 0 means not at all.",
    }
    BUFFER_TIMEOUT_ENABLED: bool = "execution.buffer-timeout.enabled" {
        kind: Flag,
        default: Value("true"),
        impact: Operational,
        description: "`false` favors throughput, as in Flink: sources wait for up to 500 ms.",
    }
    MINI_BATCH: bool = "table.exec.mini-batch.enabled" {
        kind: Flag,
        default: Value("false"),
        impact: Operational,
        description: "Pre-aggregates rows in each subtask before they are partitioned by key.",
    }
    AGG_PHASE_STRATEGY: String = "table.optimizer.agg-phase-strategy" {
        kind: OneOf(&["AUTO", "ONE_PHASE", "TWO_PHASE"]),
        default: Value("AUTO"),
        impact: Operational,
        description: "`ONE_PHASE` turns that pre-aggregation off; `TWO_PHASE` is the same as `AUTO`.",
    }
    MULTI_JOIN: bool = "table.optimizer.multi-join.enabled" {
        kind: Flag,
        default: Value("false"),
        impact: Operational,
        description: "Runs a chain of inner joins on one key as a single operator without intermediate state.",
    }
    NON_DETERMINISTIC_UPDATES: String = "table.optimizer.non-deterministic-update.strategy" {
        kind: OneOf(&["IGNORE", "TRY_RESOLVE"]),
        default: Value("TRY_RESOLVE"),
        impact: Results(Compared),
        description: "With `TRY_RESOLVE`, a job stores the values that could differ in a retraction, such as looked-up rows, and a query \
            for which that is impossible is rejected. `IGNORE` only warns, and retractions may miss their rows.",
    }
    LOOKUP_CAPACITY: u32 = "table.exec.async-lookup.buffer-capacity" {
        kind: AtLeast(1),
        default: Value("100"),
        impact: Operational,
        description: "The maximum number of concurrent requests of a lookup join.",
    }
    LOOKUP_TIMEOUT: Duration = "table.exec.async-lookup.timeout" {
        kind: Kind::Duration,
        default: Value("3 min"),
        impact: Operational,
        description: "The maximum duration of a lookup.",
    }
    EARLY_FIRE: bool = "table.exec.emit.early-fire.enabled" {
        kind: Flag,
        default: Value("false"),
        impact: Results(Compared),
        description: "Emits [early results](../sql/windows.md#early-and-late-firing) of group windows.",
    }
    EARLY_FIRE_DELAY: Option<Duration> = "table.exec.emit.early-fire.delay" {
        kind: Kind::Duration,
        default: Unset,
        impact: Operational,
        description: "The time between early results; 0 emits one for each row.",
    }
    LATE_FIRE: bool = "table.exec.emit.late-fire.enabled" {
        kind: Flag,
        default: Value("false"),
        impact: Results(Compared),
        description: "Updates the results of group windows for late rows.",
    }
    LATE_FIRE_DELAY: Option<Duration> = "table.exec.emit.late-fire.delay" {
        kind: Kind::Duration,
        default: Unset,
        impact: Operational,
        description: "The time between late results; 0 emits one for each row.",
    }
    ALLOWED_LATENESS: Option<Duration> = "table.exec.emit.allow-lateness" {
        kind: Kind::Duration,
        default: Unset,
        impact: Results(Compared),
        description: "How long a window accepts late rows.",
    }
    LEGACY_CASTS: String = "table.exec.legacy-cast-behaviour" {
        kind: OneOf(&["DISABLED", "ENABLED"]),
        default: Value("DISABLED"),
        impact: Results(FromNowOn),
        description: "`ENABLED` selects the casts of Flink 1.14: CAST returns NULL instead of failing, does not trim or pad strings \
            and bytes, and prints booleans and NULL elements in lower case.",
    }
    INTEGER_OVERFLOW: String = "table.exec.integer-overflow" {
        kind: OneOf(&["ERROR", "WRAP"]),
        default: Value("ERROR"),
        impact: Results(FromNowOn),
        description: "`WRAP` lets `+`, `-`, `*`, ABS and CAST between integer types wrap around, for queries that compute hashes. \
            Aggregates and TRY_CAST are not affected.",
    }
    FORCE_RECOMPILE: bool = "table.plan.force-recompile" {
        kind: Flag,
        default: Value("false"),
        impact: Operational,
        description: "Lets [COMPILE PLAN](../sql/README.md#compiled-plans) overwrite an existing file.",
    }
}
