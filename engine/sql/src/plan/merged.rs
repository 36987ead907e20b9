//! Plans the INSERT statements of a whole script as one job.

use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1::JobGraph;

use super::job::with_environment;
use super::{insert_job, sinks};
use crate::bind::{dead_letters, overwrite};
use crate::budget;
use crate::catalog::Catalog;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::sink::SinkPlan;
use crate::rel::{table, walk};
use crate::statement::Insert;

/// `statements` has the INSERTs of each statement, with the catalog that it sees. The job is the
/// same as that of one statement set.
pub(crate) fn plan_merged(
    context: &PlanContext<'_>,
    statements: &[(Catalog, Vec<Insert>)],
    name: &str,
) -> Result<JobGraph> {
    context.timestampadd.with_fallback(|| {
        let (mut all, mut all_inserts) = (Vec::new(), Vec::new());
        for (catalog, inserts) in statements {
            let planned = sinks(&context.with_catalog(catalog), inserts);
            let planned = planned.map_err(|error| match inserts.first() {
                Some(insert) => error.at(&insert.target),
                None => error,
            })?;
            for (plan, insert) in planned.iter().zip(inserts) {
                check_order(&all, plan, catalog.connectors())
                    .map_err(|error| error.at(&insert.target))?;
            }
            all.extend(planned);
            all_inserts.extend(inserts.iter().cloned());
        }
        overwrite::settle(context, &all_inserts, &mut all)?;
        let dead_letters = match statements.first() {
            Some((catalog, _)) => dead_letters::sink(&context.with_catalog(catalog))?,
            None => None,
        };
        let graph = insert_job(context, all, dead_letters, name)?;
        match statements.last() {
            Some((catalog, _)) => with_environment(&context.with_catalog(catalog), graph),
            None => Ok(graph),
        }
    })
}

/// A bounded read does not wait for the rows that another INSERT of the same job writes.
fn check_order(earlier: &[SinkPlan], plan: &SinkPlan, connectors: ConnectorRegistry) -> Result<()> {
    let scans = walk::scans(vec![&plan.rel]).into_iter();
    for scan in scans.filter(|scan| scan.bounded && !scan.looked_up) {
        budget::spend(earlier.len())?;
        let connector = table::connector(&scan.table)?;
        let writes_it = |sink: &SinkPlan| {
            sink.connector == connector
                && connectors.shares_data(connector, &scan.table.options, &sink.options)
        };
        if earlier.iter().any(writes_it) {
            return Err(SqlError::new(format!(
                "this INSERT reads the bounded table '{}', which an earlier INSERT writes, but an \
                 application runs all of its INSERT statements at the same time",
                scan.table.name
            ))
            .hint("read the earlier query through a view instead"));
        }
    }
    Ok(())
}
