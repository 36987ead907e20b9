//! One application in each kind of code. It turns a line `STEP,KEY` into `STEP,KEY,COUNT,LABEL`,
//! where the count is that of the key and the label names the version.

use serde_json::{Value, json};
use weir_tests::hosted;

use crate::compatibility::release::{checkout, read, write};
use crate::compatibility::site::{OUTPUT, Site};

const INPUT: &str = "/proc/self/cwd/input";
const PROGRAM: &str = "tests/programs/tally";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Sql,
    PythonFunctions,
    Notebook,
    Jar,
    JavaFunctions,
    PyFlink,
}

impl Kind {
    pub const ALL: [Self; 6] = [
        Self::Sql,
        Self::PythonFunctions,
        Self::Notebook,
        Self::Jar,
        Self::JavaFunctions,
        Self::PyFlink,
    ];

    pub fn fixture(self) -> &'static str {
        match self {
            Self::Sql => "application_kinds/sql",
            Self::PythonFunctions => "application_kinds/python_functions",
            Self::Notebook => "application_kinds/notebook",
            Self::Jar => "application_kinds/jar",
            Self::JavaFunctions => "application_kinds/java_functions",
            Self::PyFlink => "application_kinds/pyflink",
        }
    }

    pub fn flink_line(self) -> Option<&'static str> {
        match self {
            Self::Sql | Self::PythonFunctions | Self::Notebook => None,
            Self::Jar => Some("1.20"),
            Self::JavaFunctions | Self::PyFlink => Some("2.3"),
        }
    }

    /// Writes the code into the site, and returns the application file.
    pub fn write(self, site: &Site, label: &str) -> Value {
        let mut file = match self {
            Self::Sql => sql(site, label),
            Self::PythonFunctions => python_functions(site, label),
            Self::Notebook => notebook(site, label),
            Self::Jar => {
                self.copy_jar(site);
                json!({"code": "tally.jar", "main_class": "Tally", "arguments": [INPUT, OUTPUT]})
            }
            Self::JavaFunctions => {
                self.copy_jar(site);
                java_functions(site, label)
            }
            Self::PyFlink => {
                let script = read(&checkout().join(PROGRAM).join("tally.py"));
                write(&site.path("tally.py"), script);
                json!({"code": "tally.py", "arguments": [INPUT, OUTPUT]})
            }
        };
        file["name"] = json!("tally");
        file["parallelism"] = json!(2);
        file["checkpoints"] = json!({"interval": "500ms"});
        file["properties"] = json!({"job": {"label": label, "input": INPUT}});
        if let Some(line) = self.flink_line() {
            file["flink_version"] = json!(line);
        }
        file
    }

    fn copy_jar(self, site: &Site) {
        let jar = hosted::jar(PROGRAM, self.flink_line().unwrap());
        std::fs::copy(jar, site.path("tally.jar")).unwrap();
    }
}

/// Follows the declarations of the functions that `query` calls. `query` reads the view `counted`.
fn script(query: &str) -> String {
    format!(
        "CREATE TABLE steps (step BIGINT, k BIGINT, ts AS PROCTIME()) WITH (
           'connector' = 'filesystem', 'path' = '${{job.input}}', 'format' = 'csv',
           'source.monitor-interval' = '100 ms');
         CREATE TABLE tallies (step BIGINT, k BIGINT, seen BIGINT, label STRING) WITH (
           'connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'csv',
           'sink.rolling-policy.file-size' = '1');
         CREATE VIEW counted AS SELECT step, k, COUNT(*) OVER (PARTITION BY k ORDER BY ts
           ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW) AS seen FROM steps;
         INSERT INTO tallies {query};\n"
    )
}

fn sql(site: &Site, label: &str) -> Value {
    let query = format!("SELECT step, k, seen, '{label}' FROM counted");
    write(&site.path("tally.sql"), script(&query));
    json!({"code": "tally.sql"})
}

/// The state of this statement depends on a function, so an update is refused if the function's
/// fingerprint differs from the stored one.
const FINGERPRINTED: &str = "
    CREATE TABLE nowhere (n BIGINT, frequency BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO nowhere SELECT same(n), COUNT(*)
    FROM (SELECT k, COUNT(*) AS n FROM steps GROUP BY k) GROUP BY same(n);";

const SAME: &str = "import weir\n\n@weir.udf\ndef same(n: int) -> int:\n    return n\n";

fn labels(label: &str) -> String {
    format!(
        "import weir\n\nLABEL = '{label}'\n\n@weir.udtf(result_type='ROW<label STRING>')\n\
         def labels(k):\n    yield (LABEL,)\n"
    )
}

fn python_script() -> String {
    let query = "SELECT step, same(k), seen, label FROM counted, LATERAL TABLE(labels(k))";
    script(query) + FINGERPRINTED
}

fn python_functions(site: &Site, label: &str) -> Value {
    write(&site.path("unchanged.py"), SAME);
    write(&site.path("versioned/__init__.py"), labels(label));
    let declarations = "SET 'python.files' = 'unchanged.py, versioned';
        CREATE TEMPORARY FUNCTION same AS 'unchanged.same' LANGUAGE PYTHON;
        CREATE TEMPORARY FUNCTION labels AS 'versioned.labels' LANGUAGE PYTHON;\n";
    let script = declarations.to_owned() + &python_script();
    write(&site.path("tally.sql"), script);
    json!({"code": "tally.sql"})
}

fn notebook(site: &Site, label: &str) -> Value {
    let sql = format!("%%sql\n{}", python_script());
    let cells = [SAME.to_owned(), labels(label), sql].map(|source| {
        json!({"cell_type": "code", "source": source, "metadata": {}, "outputs": [],
            "execution_count": null})
    });
    let notebook = json!({"cells": cells, "metadata": {}, "nbformat": 4, "nbformat_minor": 4});
    write(&site.path("tally.ipynb"), notebook.to_string());
    json!({"code": "tally.ipynb"})
}

fn java_functions(site: &Site, label: &str) -> Value {
    let declaration =
        "CREATE TEMPORARY FUNCTION small AS 'Lower' LANGUAGE JAVA USING JAR 'tally.jar';\n";
    let capital = label.to_uppercase();
    let query = format!("SELECT step, k, seen, small('{capital}') FROM counted");
    let script = declaration.to_owned() + &script(&query);
    write(&site.path("tally.sql"), script);
    json!({"code": "tally.sql"})
}
