//! The PostgreSQL types to which text parameters are cast.
//!
//! An explicit cast to a type with a length silently truncates, whereas an assignment to a column of that type fails. Casts therefore never have a
//! length. The arguments are type names as `format_type` prints them.

/// `numeric(12,3)[]` as `numeric` and `[]`.
fn split(database_type: &str) -> (&str, &str) {
    if let Some((name, rest)) = database_type.split_once('(')
        && let Some((_, suffix)) = rest.split_once(')')
    {
        return (name, suffix);
    }
    let name = database_type.trim_end_matches("[]");
    (name, &database_type[name.len()..])
}

/// The type of any length, for types that have one. Without a modifier, `character` and `bit` would mean a length of 1.
fn unlimited(name: &str) -> Option<&'static str> {
    match name {
        "character" => Some("bpchar"),
        "character varying" => Some("character varying"),
        "bit" | "bit varying" => Some("bit varying"),
        _ => None,
    }
}

/// For a value that is written or deleted. The precision stays, so that a deletion finds the key that the database has rounded.
pub(super) fn for_writing(database_type: &str) -> String {
    let (name, suffix) = split(database_type);
    unlimited(name).map_or_else(
        || database_type.to_owned(),
        |name| format!("{name}{suffix}"),
    )
}

pub(super) fn is_integer(database_type: &str) -> bool {
    matches!(database_type, "smallint" | "integer" | "bigint")
}

/// For a lookup key. A key that does not fit into the column matches no row.
pub(super) fn for_comparing(database_type: &str) -> String {
    match split(database_type) {
        ("smallint" | "integer", "") => "bigint".to_owned(),
        (name, suffix) => format!("{}{suffix}", unlimited(name).unwrap_or(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn casts_have_no_length() {
        for (column, written, compared) in [
            (
                "character varying(3)",
                "character varying",
                "character varying",
            ),
            ("character(3)", "bpchar", "bpchar"),
            ("character(3)[]", "bpchar[]", "bpchar[]"),
            ("bit(4)", "bit varying", "bit varying"),
            ("numeric(12,3)", "numeric(12,3)", "numeric"),
            (
                "timestamp(3) without time zone",
                "timestamp(3) without time zone",
                "timestamp without time zone",
            ),
            ("integer", "integer", "bigint"),
            ("integer[]", "integer[]", "integer[]"),
        ] {
            assert_eq!(for_writing(column), written);
            assert_eq!(for_comparing(column), compared);
        }
    }
}
