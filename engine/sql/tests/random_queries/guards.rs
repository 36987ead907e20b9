//! A condition that can fail, on top of a random query: wherever the optimizer puts it, the job fails exactly if a row of that query makes it fail.

use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use weir_sql::{Session, StatementResult};

use super::expr::{Condition, Scalar};
use super::failure::Failure;
use super::job::Job;
use super::query::Query;
use super::tables::{self, Step};
use super::value::{Type, Value};
use super::{Case, check_first_seeds, execute, session, setup};

fn run(case: &Case, steps: &[Step], random: &mut SmallRng) -> Result<Job, Failure> {
    let mut job = Job::start_holding(&case.graph, setup(random))?;
    job.read(steps, random)?;
    job.end(random)?;
    Ok(job)
}

fn check(seed: u64, session: &Session) -> Result<(), Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let depth = random.random_range(1..4);
    let input = Query::random(&mut random, depth, 2);
    let places = 0..input.types.len();
    let numbers = places.clone().filter(|at| input.types[*at] == Type::Int);
    let Some(column) = numbers.choose(&mut random) else {
        return Ok(());
    };
    let steps = tables::steps(&mut random, &Vec::from_iter(input.tables()), 12);
    let pole = random.random_range(0..4);
    let other = Condition::random(&mut random, &input.types, 0);
    let mut rows = input.rows(&tables::contents(&steps));
    rows.retain(|row| other.holds(row) == Some(true));
    let must_fail = rows.iter().any(|row| row[column] == Value::Int(pole));
    let columns = || places.clone().map(Scalar::Column).collect();
    let query = (input.project(columns(), Some(other)))
        .project(columns(), Some(Condition::Quotient(column, pole)));
    let sql = query.sql();
    let StatementResult::Query(planned) = execute(&mut session.clone(), &sql)? else {
        return Err(Failure::NoJob(None).in_case(sql));
    };
    let case = Case {
        seed,
        query,
        graph: planned.graph,
        sql,
        two_phase: false,
    };
    let outcome = match run(&case, &steps, &mut random) {
        Ok(_) if must_fail => Err(Failure::Rows("the error is not reported".to_owned())),
        Ok(job) => case.compare(&steps, &job),
        Err(error) if must_fail && error.to_string().contains("division by zero") => Ok(()),
        Err(error) => Err(error),
    };
    outcome.map_err(|failure| failure.in_case(format!("{}\n{steps:?}", case.sql)))
}

#[test]
fn a_condition_fails_only_on_the_rows_that_reach_it() {
    let session = session(tables::DDL);
    check_first_seeds(150, |seed| check(seed, &session));
}
