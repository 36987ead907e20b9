//! Sinks.

use super::declaration::DefaultValue::{Unset, Value};
use super::declaration::settings;
use super::kind::Kind::{Flag, OneOf, Text};
use crate::impact::Impact::{Operational, Results};
use crate::impact::Rule::{Compared, FromNowOn, Tolerance};

settings! {
    UPSERT_MATERIALIZE: String = "table.exec.sink.upsert-materialize" {
        kind: OneOf(&["AUTO", "FORCE", "NONE"]),
        default: Value("AUTO"),
        impact: Results(FromNowOn),
        description: "Keeps [rows with the same key](../sql/README.md#rows-with-the-same-key) in state when needed (`AUTO`), always \
            (`FORCE`) or never (`NONE`).",
    }
    KEYED_SHUFFLE: String = "table.exec.sink.keyed-shuffle" {
        kind: OneOf(&["AUTO", "NONE", "FORCE"]),
        default: Value("AUTO"),
        impact: Operational,
        description: "Partitions rows by the sink's primary key if the sink's parallelism can differ from its input's (`AUTO`), \
            always (`FORCE`), or only if updates could otherwise overtake each other (`NONE`).",
    }
    REQUIRE_ON_CONFLICT: bool = "table.exec.sink.require-on-conflict" {
        kind: Flag,
        default: Value("false"),
        impact: Operational,
        description: "Requires an ON CONFLICT clause if rows can share a primary key.",
    }
    DEAD_LETTER_TABLE: Option<String> = "table.exec.dead-letter-table" {
        kind: Text,
        default: Unset,
        impact: Results(Tolerance),
        description: "The [table that receives bad and late records](../operations/dead-letters.md).",
    }
    NOT_NULL_ENFORCER: String = "table.exec.sink.not-null-enforcer" {
        kind: OneOf(&["ERROR", "DROP"]),
        default: Value("ERROR"),
        impact: Results(Compared),
        description: "For a NULL in a NOT NULL column, fails the job (`ERROR`) or drops the row (`DROP`).",
    }
    TYPE_LENGTH_ENFORCER: String = "table.exec.sink.type-length-enforcer" {
        kind: OneOf(&["IGNORE", "TRIM_PAD", "ERROR"]),
        default: Value("IGNORE"),
        impact: Results(Compared),
        description: "For a string or bytes of the wrong length, does nothing (`IGNORE`), truncates and pads (`TRIM_PAD`) or fails \
            the job (`ERROR`).",
    }
    NESTED_CONSTRAINT_ENFORCER: String = "table.exec.sink.nested-constraint-enforcer" {
        kind: OneOf(&["IGNORE", "ROWS", "ROWS_AND_COLLECTIONS"]),
        default: Value("IGNORE"),
        impact: Results(Compared),
        description: "Extends both checks to nested ROW fields (`ROWS`), or also to array elements and map keys and values \
            (`ROWS_AND_COLLECTIONS`).",
    }
}
