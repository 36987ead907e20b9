//! Tables that already exist, and columns that are added to them.

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::iceberg::{Catalog, Lake};
use weir_tests::service::{Service, TIMEOUT};

use super::{TABLE, insert};

#[test]
#[ignore = "long: make test-full"]
fn an_existing_table_is_matched_by_name_or_refused() {
    let lake = Lake::start(Catalog::Glue).unwrap();
    let fields = json!([
        {"id": 1, "name": "dropped", "type": "int", "required": false},
        {"id": 2, "name": "city", "type": "string", "required": false},
        {"id": 3, "name": "note", "type": "string", "required": false},
        {"id": 4, "name": "id", "type": "long", "required": true},
    ]);
    lake.pyiceberg.create(TABLE, &fields);
    // Field IDs then differ from positions.
    lake.pyiceberg.drop_column(TABLE, "dropped");
    lake.pyiceberg
        .append(TABLE, &json!({"id": 1, "note": "old"}));
    lake.pyiceberg.partition(TABLE, "id", "bucket[4]");
    lake.pyiceberg.partition(TABLE, "city", "void");

    insert(
        &lake,
        "id INT, added INT, city STRING",
        "",
        "VALUES (2, 7, 'Oslo')",
    )
    .fine();

    for (columns, query, reason) in [
        ("id BIGINT, city INT", "VALUES (3, 3)", "'city'"),
        ("city STRING", "VALUES ('Rome')", "'id'"),
        ("id BIGINT, extra INT NOT NULL", "VALUES (3, 3)", "'extra'"),
        ("id BIGINT", "VALUES (CAST(NULL AS BIGINT))", "NULL"),
    ] {
        insert(&lake, columns, "", query).refuses(&[reason]);
    }
    let updating = "SELECT COUNT(*) FROM (VALUES (1), (1)) AS v (n) GROUP BY n";
    insert(&lake, "id BIGINT", "", updating).refuses(&["update"]);
    for (key, value) in [
        ("write.format.default", "orc"),
        ("partitioning", "week(id)"),
    ] {
        let option = format!(", '{key}' = '{value}'");
        insert(&lake, "id BIGINT", &option, "VALUES (3)").refuses(&[key]);
    }

    let expected = [
        json!({"id": 1, "city": null, "note": "old", "added": null}),
        json!({"id": 2, "city": "Oslo", "note": null, "added": 7}),
    ];
    assert_eq!(lake.pyiceberg.rows(TABLE, "true"), expected);
    assert_eq!(lake.pyiceberg.ids(TABLE, "id = 2"), [2]);
    lake.pyiceberg.verify(TABLE);
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_update_adds_a_column() {
    let lake = Lake::start(Catalog::Rest).unwrap();
    let service = Service::start().unwrap();
    let deploy = |columns: &str, values: &str| {
        let script = format!(
            "SET 'execution.checkpointing.interval' = '1 s';
             CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '50',
               'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '1000000');
             CREATE TABLE events ({columns}) WITH ({});
             INSERT INTO events SELECT {values} FROM numbers;",
            lake.table_options(TABLE)
        );
        service.deploy("events", &script, "parallelism: 1").fine();
    };
    let rows_with = |column: &str| {
        let found = eventually(&format!("a row has '{column}'"), TIMEOUT, || {
            let rows = lake.pyiceberg.rows(TABLE, "true");
            rows.last()?[column].is_number().then_some(rows)
        });
        found.unwrap()
    };
    deploy("id BIGINT", "n");
    let before = rows_with("id").len();
    deploy("id BIGINT, twice BIGINT", "n, n * 2");
    let rows = rows_with("twice");

    let old = rows.iter().take_while(|row| row["twice"].is_null()).count();
    assert!(old >= before);
    for (row, id) in rows.iter().zip(1_usize..) {
        assert_eq!(
            *row,
            json!({"id": id, "twice": (id > old).then_some(id * 2)})
        );
    }
    lake.pyiceberg.verify(TABLE);
}
