//! Follows a job to its end, and a query to its last row.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use weir_common::problem::Problem;
use weir_proto::v1;

use crate::cluster::{Cluster, SubmittedJob};
use crate::jobs::{self, POLL_MAX, POLL_MIN};
use crate::results::ResultStream;
pub use crate::results::Rows;

/// Polls the status of a job, often at first so that small jobs end at once.
pub struct JobWatch {
    cluster: Cluster,
    id: String,
    pause: Duration,
    due: Instant,
}

impl JobWatch {
    pub fn new(cluster: &Cluster, id: &str) -> Self {
        Self {
            cluster: cluster.clone(),
            id: id.to_owned(),
            pause: POLL_MIN,
            due: Instant::now() + POLL_MIN,
        }
    }

    /// The next status. Cancelling this loses nothing.
    pub async fn next(&mut self) -> Result<v1::GetJobResponse, Problem> {
        sleep_until(self.due).await;
        let status = self.cluster.get_job(&self.id).await?;
        self.pause = (self.pause * 3 / 2).min(POLL_MAX);
        self.due = Instant::now() + self.pause;
        Ok(status)
    }

    /// Returns the job's summary when it has ended. `observe` sees each status before that.
    pub async fn until_end(
        mut self,
        mut observe: impl FnMut(&v1::GetJobResponse),
    ) -> Result<v1::JobSummary, Problem> {
        loop {
            let status = self.next().await?;
            if let Some(summary) = status.job.as_ref().filter(|job| jobs::has_ended(job)) {
                return Ok(summary.clone());
            }
            observe(&status);
        }
    }
}

/// What happens to a query.
pub enum Event {
    Rows(Rows),
    /// The last one is that of the job's end, unless a LIMIT is reached first.
    Status(Box<v1::GetJobResponse>),
}

/// A job whose rows come to this process.
pub struct RunningQuery {
    pub job: SubmittedJob,
    watch: JobWatch,
    stream: ResultStream,
    /// Until the LIMIT of an append-only result.
    rows_left: Option<u64>,
    ended: Option<v1::JobSummary>,
}

impl RunningQuery {
    /// Submits a graph whose sinks are 'collect' sinks. `None` if `row_limit` leaves no row to wait for.
    pub async fn start(
        cluster: &Cluster,
        graph: v1::JobGraph,
        row_limit: Option<u64>,
        id_prefix: &str,
    ) -> Result<Option<Self>, Problem> {
        if row_limit == Some(0) {
            return Ok(None);
        }
        let stream = ResultStream::open(&cluster.client).await?;
        let job = cluster
            .submit_graph(stream.direct(graph), id_prefix)
            .await?;
        Ok(Some(Self {
            watch: JobWatch::new(cluster, &job.id),
            job,
            stream,
            rows_left: row_limit,
            ended: None,
        }))
    }

    /// `None` when the result is complete. Cancelling this loses nothing.
    pub async fn next(&mut self) -> Result<Option<Event>, Problem> {
        self.next_when(std::future::ready(())).await
    }

    /// Like [`Self::next`], but receives rows only after `has_room` has completed.
    pub async fn next_when(
        &mut self,
        has_room: impl Future<Output = ()>,
    ) -> Result<Option<Event>, Problem> {
        if self.rows_left == Some(0) {
            return Ok(None);
        }
        let Some(summary) = &self.ended else {
            return self.next_while_running(has_room).await.map(Some);
        };
        // The sinks have sent everything before the job ended, but not all of it has arrived.
        has_room.await;
        match (self.stream.rest().await, jobs::failure(summary)) {
            (Ok(Some(rows)), _) => Ok(Some(self.limited(rows))),
            // Why a job failed says more than that rows are missing.
            (_, Some(failure)) => Err(failure),
            (rest, None) => rest.map(|_| None),
        }
    }

    async fn next_while_running(
        &mut self,
        has_room: impl Future<Output = ()>,
    ) -> Result<Event, Problem> {
        let receive = async {
            has_room.await;
            self.stream.next().await
        };
        tokio::select! {
            biased;
            () = sleep_until(self.watch.due) => {}
            rows = receive => return Ok(self.limited(rows?)),
        }
        let status = self.watch.next().await?;
        self.ended = status.job.clone().filter(jobs::has_ended);
        Ok(Event::Status(Box::new(status)))
    }

    fn limited(&mut self, mut rows: Rows) -> Event {
        if let Some(left) = &mut self.rows_left {
            for batch in &mut rows.batches {
                let wanted = usize::try_from(*left).unwrap_or(usize::MAX);
                *batch = batch.slice(0, batch.num_rows().min(wanted));
                *left -= batch.num_rows() as u64;
            }
        }
        Event::Rows(rows)
    }

    /// Cancels the job, unless it has ended. Without this, the job fails when it finds its client gone.
    pub async fn close(self) {
        if self.ended.is_none() {
            self.watch.cluster.abandon(&self.job.id).await;
        }
    }
}
