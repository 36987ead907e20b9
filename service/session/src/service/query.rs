//! Runs a query's job and passes its rows to the operation.

use weir_dataflow::Batch;
use weir_expr::Zone;
use weir_proto::v1::sql_operation::State;
use weir_proto::v1::{self, SqlStatementKind};
use weir_sql::PlannedQuery;

use super::cluster::{Cluster, QUERY_REQUEST_PREFIX};
use super::error::StatementError;
use super::operation::Operation;
use super::rows::Layout;
use super::session::Turn;
use crate::jobs;
use crate::results::{ResultError, ResultStream};

type Outcome<T = ()> = Result<T, StatementError>;

pub struct Query<'a> {
    cluster: &'a Cluster,
    operation: &'a Operation,
    /// Until the LIMIT of a job that does not end by itself.
    rows_left: Option<u64>,
    job_has_ended: bool,
}

impl<'a> Query<'a> {
    pub fn new(cluster: &'a Cluster, operation: &'a Operation, planned: &PlannedQuery) -> Self {
        Self {
            cluster,
            operation,
            rows_left: planned.row_limit.filter(|_| !planned.graph.bounded),
            job_has_ended: false,
        }
    }

    /// Returns when the job has ended. The next statement may run once it is submitted.
    pub async fn run(
        mut self,
        planned: PlannedQuery,
        zone: Zone,
        status: v1::SqlOperation,
        turn: Turn,
    ) -> Outcome {
        let operation = self.operation;
        let layout = Layout::of_query(&planned, zone)?;
        let mut status = describe(&planned, status);
        if self.is_complete() {
            operation.start(status, layout, None);
            return Ok(());
        }
        let mut rows = self.cluster.receive_results().await?;
        let graph = rows.direct(planned.graph)?;
        // Not interrupted: an abandoned submission could leave a job that nobody knows of.
        let (job, warnings) = self.cluster.submit(graph, QUERY_REQUEST_PREFIX).await?;
        status.job_id.clone_from(&job);
        status.warnings.extend(warnings);
        operation.start(status, layout, None);
        drop(turn);
        let followed = operation
            .stopped
            .run_until_cancelled(self.follow(&job, &mut rows))
            .await;
        operation.end(followed.unwrap_or(Err(StatementError::Cancelled)));
        // The stream stays open until then, so that the job ends as cancelled rather than failed.
        if !self.job_has_ended {
            self.cluster.abandon(&job).await;
        }
        Ok(())
    }

    async fn follow(&mut self, job: &str, rows: &mut ResultStream) -> Outcome {
        let (cluster, operation) = (self.cluster, self.operation);
        let ended = cluster.wait_for_end(job, |reason| operation.set_waiting(reason));
        let mut ended = std::pin::pin!(ended);
        let summary = loop {
            let next = async {
                operation.room().await;
                rows.next().await
            };
            let batches = tokio::select! {
                summary = &mut ended => break summary?,
                batches = next => batches?,
            };
            self.deliver(batches, rows.spans_attempts())?;
            if self.is_complete() {
                return Ok(());
            }
        };
        self.job_has_ended = true;
        let delivered = self.deliver_rest(rows).await;
        match jobs::failure(&summary) {
            // Why a job failed says more than that rows are missing.
            Some(failure) if !self.is_complete() => Err(StatementError::Job(failure)),
            _ => delivered,
        }
    }

    async fn deliver_rest(&mut self, rows: &mut ResultStream) -> Outcome {
        while !self.is_complete() {
            self.operation.room().await;
            let Some(batches) = rows.rest().await? else {
                break;
            };
            self.deliver(batches, rows.spans_attempts())?;
        }
        Ok(())
    }

    fn deliver(&mut self, batches: Vec<Batch>, after_restart: bool) -> Outcome {
        if after_restart {
            return Err(ResultError::Restarted.into());
        }
        for mut batch in batches {
            if let Some(left) = &mut self.rows_left {
                let wanted = usize::try_from(*left).unwrap_or(usize::MAX);
                batch = batch.slice(0, batch.num_rows().min(wanted));
                *left -= batch.num_rows() as u64;
            }
            self.operation.push(batch);
        }
        Ok(())
    }

    fn is_complete(&self) -> bool {
        self.rows_left == Some(0)
    }
}

fn describe(query: &PlannedQuery, status: v1::SqlOperation) -> v1::SqlOperation {
    let columns = query.schema.fields().len() - query.order.hidden_columns;
    let visible = |column: usize| u32::try_from(column).ok().filter(|_| column < columns);
    let key: Option<Vec<_>> = query.upsert_key.iter().map(|it| visible(*it)).collect();
    let order = query.order.keys.iter().map_while(|(column, options)| {
        Some(v1::SqlSortKey {
            column: visible(*column)?,
            descending: options.descending,
            nulls_first: options.nulls_first,
        })
    });
    v1::SqlOperation {
        state: State::Running.into(),
        kind: SqlStatementKind::Query.into(),
        upsert_key: key.unwrap_or_default(),
        updating: query.changelog,
        bounded: query.graph.bounded || query.row_limit.is_some(),
        order: order.collect(),
        ..status
    }
}
