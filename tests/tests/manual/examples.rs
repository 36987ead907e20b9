//! Checks the SQL blocks of README.md and docs/. The blocks of one page form one session.
//!
//! - Every `sql` block is planned in this process, which opens no connection and starts no job.
//! - If `Output:` and a `text` block follow, the block is also run and its rows are compared.
//!   Earlier runnable INSERTs of the page run first, so that a page can write its sample data.
//!   `make test` runs the blocks of only some pages.
//! - A `sql application` block uses runtime properties, and is not planned here.
//! - Each line of a `sql refused` block must be rejected as unsupported.

use std::path::Path;

use tempfile::TempDir;
use weir_connectors::CONNECTORS;
use weir_sql::{
    Session, SessionDefaults, Spanned, SqlError, Statement, StatementResult, parse_script,
};
use weir_tests::tier;

use crate::manual::page::{self, CodeBlock, Page, repository};
use crate::manual::{assert_no_problems, output};

/// Pages checked at the same time. A run of the binary mostly waits for its cluster.
const THREADS: usize = 4;

/// A line of the page and the error found there.
type Problem = (usize, String);

struct PageSession {
    session: Session,
    /// The working directory of the page's examples.
    directory: TempDir,
    /// The statements that rebuild the session in a new process.
    history: Vec<HistoryEntry>,
    runs_examples: bool,
}

struct HistoryEntry {
    sql: String,
    /// Jobs and queries run only once; DDL and settings are replayed for every example.
    run_once: bool,
}

impl PageSession {
    fn new(runs_examples: bool) -> Self {
        Self {
            session: Session::new(SessionDefaults::new(CONNECTORS)).unwrap(),
            directory: tempfile::tempdir().unwrap(),
            history: Vec::new(),
            runs_examples,
        }
    }

    fn check(&mut self, block: &CodeBlock, expected: Option<&CodeBlock>) -> Result<(), Problem> {
        let locate = |error: SqlError| {
            let line = error.position.map_or(1, |(line, _)| line as usize);
            (block.line + line, error.to_string())
        };
        for mut statement in parse_script(&block.code).map_err(locate)? {
            self.redirect_plan_file(&mut statement.statement);
            let result = self.session.execute(&statement).map_err(locate)?;
            let recorded = self.record(&statement, &result, expected.is_some());
            recorded.map_err(|message| (block.line + statement.start.line as usize, message))?;
        }
        match expected.filter(|_| self.runs_examples) {
            Some(expected) => self.run(&expected.code).map_err(|e| (expected.line, e)),
            None => Ok(()),
        }
    }

    /// Keeps the files of COMPILE PLAN and EXECUTE PLAN in the page's directory.
    fn redirect_plan_file(&self, statement: &mut Statement) {
        let file = match statement {
            Statement::CompilePlan(compile) => &mut compile.file,
            Statement::ExecutePlan(file) => file,
            _ => return,
        };
        let name = Path::new(&file.path).file_name().unwrap_or_default();
        file.path = self.directory.path().join(name).display().to_string();
    }

    fn record(
        &mut self,
        statement: &Spanned,
        result: &StatementResult,
        has_output: bool,
    ) -> Result<(), String> {
        let uses_plan_file = matches!(
            statement.statement,
            Statement::CompilePlan(_) | Statement::ExecutePlan(_)
        );
        let runnable = match result {
            StatementResult::Job(job) => output::is_runnable(&job.graph),
            StatementResult::Query(query) => output::is_runnable(&query.graph),
            StatementResult::Ok(_) | StatementResult::Rows { .. } => true,
            StatementResult::Jobs(_) => false,
        } && !uses_plan_file;
        if has_output && !runnable {
            return Err("an example with output must be bounded and use only local tables".into());
        }
        let is_definition = matches!(result, StatementResult::Ok(_));
        let is_job = matches!(result, StatementResult::Job(_));
        if runnable && (has_output || is_definition || is_job) {
            self.history.push(HistoryEntry {
                sql: format!("{}\n;\n", statement.text),
                run_once: !is_definition,
            });
        }
        Ok(())
    }

    fn run(&mut self, expected: &str) -> Result<(), String> {
        let script: String = self.history.iter().map(|entry| &*entry.sql).collect();
        self.history.retain(|entry| !entry.run_once);
        output::check(&script, self.directory.path(), expected)
    }

    fn check_refused(&self, block: &CodeBlock) -> Result<(), Problem> {
        for (index, sql) in block.code.lines().enumerate() {
            let mut session = self.session.clone();
            let result = parse_script(sql).and_then(|statements| {
                let mut statements = statements.iter();
                statements.try_for_each(|statement| session.execute(statement).map(drop))
            });
            let message = match result {
                Err(error) if error.message.contains("not supported") => continue,
                Err(error) => format!("expected \"not supported\", got: {error}"),
                Ok(()) => "the statement is documented as unsupported but is accepted".to_owned(),
            };
            return Err((block.line + index + 1, message));
        }
        Ok(())
    }
}

fn is_output(block: &CodeBlock) -> bool {
    block.language == "text" && block.preceding_text == "Output:"
}

fn failing_examples(page: &Page, runs_examples: bool) -> Vec<String> {
    let mut session = PageSession::new(runs_examples);
    let mut problems = Vec::new();
    for (index, block) in page.blocks.iter().enumerate() {
        let expected = page.blocks.get(index + 1).filter(|next| is_output(next));
        let result = match block.language.as_str() {
            "sql" => session.check(block, expected),
            "sql refused" => session.check_refused(block),
            _ => Ok(()),
        };
        if let Err((line, message)) = result {
            problems.push(page.problem(line, message));
        }
    }
    problems
}

#[test]
fn sql_examples_plan_and_print_their_output() {
    let mut pages = page::all();
    pages.retain(|page| page.path == Path::new("README.md") || page.path.starts_with("docs"));
    let with_output = pages
        .iter()
        .filter(|page| page.blocks.iter().any(is_output));
    let executed = tier::sample(with_output.map(|page| &page.path), 4);
    assert!(!executed.is_empty());
    let check = |page: &Page| failing_examples(page, executed.contains(&&page.path));
    let mut problems: Vec<String> = std::thread::scope(|scope| {
        let spawn = |first| {
            let share = pages.iter().skip(first).step_by(THREADS);
            scope.spawn(move || share.flat_map(check).collect::<Vec<_>>())
        };
        let threads: Vec<_> = (0..THREADS).map(spawn).collect();
        let results = threads.into_iter().map(|thread| thread.join().unwrap());
        results.flatten().collect()
    });
    problems.sort();
    assert_no_problems(&problems);
}

#[test]
fn the_readme_shows_the_example_files() {
    let blocks = Page::read("README.md").blocks;
    for path in ["examples/orders.yaml", "examples/orders.sql"] {
        let file = std::fs::read_to_string(repository().join(path)).unwrap();
        let is_shown = blocks.iter().any(|block| block.code == file);
        assert!(is_shown, "README.md must contain {path}");
    }
}

#[test]
fn a_faulty_example_is_reported_with_page_and_line() {
    let endless = "CREATE TABLE t (a INT) WITH ('connector' = 'datagen');\nSELECT a FROM t;";
    let remote = "CREATE TABLE t (a INT)\n\
        WITH ('connector' = 'filesystem', 'path' = 's3://b/t', 'format' = 'csv');\n\
        SELECT a FROM t;";
    let with_output =
        |sql: &str| format!("```sql\n{sql}\n```\nOutput:\n```text\n| a |\n| 2 |\n```");
    for (text, expected) in [
        ("```sql\nSELECT 1;\nSELECT x;\n```".into(), "a.md:3: "),
        (
            "```sql refused\nSELECT 1;\n```".into(),
            "a.md:2: the statement is documented",
        ),
        (with_output("SELECT 1 AS a;"), "a.md:5: the output differs"),
        (with_output(endless), "a.md:3: an example with output must"),
        (with_output(remote), "a.md:4: an example with output must"),
    ] {
        let problems = failing_examples(&Page::parse("a.md", &text), true);
        assert!(
            matches!(&problems[..], [problem] if problem.starts_with(expected)),
            "{text}\n{problems:?}"
        );
    }
}
