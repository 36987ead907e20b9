//! A connector that the engine does not know gets correct verdicts from what its factory reports.
#![allow(clippy::unwrap_used)]

use arrow::datatypes::Schema;
use weir_common::impact::Impact;
use weir_common::problem::Problem;
use weir_connectors_api::location::list;
use weir_connectors_api::{
    Accepts, ConnectorFactory, ConnectorRegistry, Formats, Location, OptionClass, OptionReader,
    Options, SinkContext, SinkDescription, SinkFactory, SourceContext, SourceDescription,
    SourceFactory,
};
use weir_dataflow::{Error, Result, SinkWriter, SourceReader};
use weir_proto::v1;
use weir_proto::v1::edit_verdict::Kind;
use weir_sql::SessionDefaults;

/// Reads and writes books. The format 'corrections' is a changelog.
struct Ledger;

const CONNECTORS: ConnectorRegistry = ConnectorRegistry::new(&[&[&Ledger]], Formats::NONE);

impl ConnectorFactory for Ledger {
    fn name(&self) -> &'static str {
        "ledger"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        vec![
            OptionClass::both(Impact::NAME, &["books"]),
            OptionClass::operational(&["timeout"]),
        ]
    }

    fn location(&self, options: &Options) -> Location {
        Location::new(
            list(options, "books").map(|book| format!("book '{book}'")),
            options,
        )
    }

    fn reads_by_position(&self, format: &str) -> bool {
        format == "corrections"
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SourceFactory for Ledger {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        Ok(SourceDescription {
            bounded: false,
            emits_updates: options.text("format") == Some("corrections"),
            emits_upserts: false,
            metadata: Vec::new(),
        })
    }

    fn open(
        &self,
        _: OptionReader<'_>,
        _: &v1::Source,
        _: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        Err(Error::Config("a ledger is only planned".to_owned()))
    }
}

impl SinkFactory for Ledger {
    fn describe(&self, _: OptionReader<'_>, _: &Schema, _: &[u32]) -> Result<SinkDescription> {
        Ok(SinkDescription::new(Accepts::All))
    }

    fn open(
        &self,
        _: OptionReader<'_>,
        _: &v1::Sink,
        _: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        Err(Error::Config("a ledger is only planned".to_owned()))
    }
}

const COPY: &str = "
    CREATE TABLE entries (id INT, amount INT) WITH ('connector' = 'ledger', 'books' = 'a;b', 'format' = 'corrections');
    CREATE TABLE copies (id INT, amount INT) WITH ('connector' = 'ledger', 'books' = 'out');
    INSERT INTO copies SELECT * FROM entries";

fn plan(script: &str) -> v1::JobGraph {
    weir_sql::plan_script(script, SessionDefaults::new(CONNECTORS))
        .unwrap()
        .remove(0)
}

fn judge(old: &v1::JobGraph, new: &v1::JobGraph) -> std::result::Result<v1::EditVerdict, Problem> {
    let descriptions = weir_edits::describe(old, CONNECTORS).unwrap();
    let part = |description: &v1::OperatorDescription| v1::OperatorSnapshot {
        operator_uid: description.operator_uid.clone(),
        keyed: Some(v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        ..Default::default()
    };
    let manifest = v1::Manifest {
        max_parallelism: old.max_parallelism,
        operators: descriptions.iter().map(part).collect(),
        descriptions,
        graph: weir_edits::stored_graph(old, CONNECTORS),
        ..Default::default()
    };
    Ok(weir_edits::judge(new, manifest, false, CONNECTORS)?
        .verdict
        .unwrap())
}

#[test]
fn a_new_filter_is_refused_only_on_a_changelog() {
    let filtered = |script: &str| plan(&format!("{script} WHERE amount > 0"));
    assert_eq!(plan(COPY).edges, [], "no edge tells the changelog mode");
    let refusal = judge(&plan(COPY), &filtered(COPY)).unwrap_err();
    assert!(
        refusal.message.contains("on its updating input is new"),
        "{refusal}"
    );

    let appended = COPY.replace("corrections", "plain");
    assert_eq!(
        judge(&plan(&appended), &filtered(&appended))
            .unwrap()
            .kind(),
        Kind::Exact
    );
}

#[test]
fn a_plan_file_keeps_the_changelog_mode() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("plan.json");
    let compile = format!("COMPILE PLAN '{}' FOR INSERT", path.display());
    let script = format!(
        "{} WHERE amount > 0; EXECUTE PLAN '{}'",
        COPY.replace("INSERT", &compile),
        path.display()
    );
    let mut session = weir_sql::Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let statements = weir_sql::parse_script(&script).unwrap();
    let results = statements
        .iter()
        .map(|statement| session.execute(statement).unwrap());
    let executed = results.filter_map(|result| match result {
        weir_sql::StatementResult::Job(job) => Some(job.graph),
        _ => None,
    });
    let [graph] = &Vec::from_iter(executed)[..] else {
        unreachable!()
    };
    assert!(judge(&plan(COPY), graph).is_err());
}

#[test]
fn books_may_be_added_and_removed_but_not_all_replaced() {
    let edit = |from: &str, to: &str| judge(&plan(COPY), &plan(&COPY.replace(from, to)));
    assert_eq!(edit("a;b", "b; a;c").unwrap().kind(), Kind::Exact);
    assert_eq!(
        edit("a;b", "b;c").unwrap().summary,
        "the results keep the rows that came from book 'a'"
    );
    let refusal = edit("a;b", "c").unwrap_err();
    assert!(refusal.message.contains("now reads book 'c'"), "{refusal}");
    let moved = edit("'out'", "'other'").unwrap_err();
    assert!(moved.message.contains("its location is new"), "{moved}");
}

#[test]
fn swapped_columns_matter_only_in_a_positional_format() {
    let is_exact = |format: &str| {
        let script = COPY
            .replace("corrections", format)
            .replace("SELECT *", "SELECT id, amount");
        let swapped = script.replace(
            "entries (id INT, amount INT)",
            "entries (amount INT, id INT)",
        );
        judge(&plan(&script), &plan(&swapped)).is_ok_and(|verdict| verdict.kind() == Kind::Exact)
    };
    assert!(is_exact("plain") && !is_exact("corrections"));
}

#[test]
fn an_option_without_a_class_affects_results() {
    let with = |script: &str, key: &str| {
        let edited = script.replace(
            "'books' = 'a;b'",
            &format!("'books' = 'a;b', '{key}' = '1'"),
        );
        judge(&plan(script), &plan(&edited))
    };
    assert_eq!(with(COPY, "timeout").unwrap().kind(), Kind::Exact);
    let refusal = with(COPY, "rounding").unwrap_err().message;
    assert!(
        refusal.contains("option 'rounding' of table 'entries' has changed"),
        "{refusal}"
    );
    let sums = COPY
        .replace("corrections", "plain")
        .replace("* FROM entries", "id, SUM(amount) FROM entries GROUP BY id");
    assert_eq!(with(&sums, "rounding").unwrap().kind(), Kind::FromNowOn);
}
