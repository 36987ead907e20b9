//! Limits on concurrent requests. Each kind has its own, so that none can starve another.

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::protocol::Protocol;
use crate::{Refusal, RefusalKind};

/// Each upload occupies a temporary file.
const UPLOADS: usize = 4;

pub struct Lanes {
    long_polls: Semaphore,
    connect: Semaphore,
    uploads: Semaphore,
    msf: Semaphore,
    flink_rest: Semaphore,
    sql_gateway: Semaphore,
    other: Semaphore,
}

impl Lanes {
    /// Together they stay below `connections`, which leaves room for probes.
    pub fn new(connections: usize) -> Self {
        let share = |divisor: usize| Semaphore::new(connections / divisor);
        Self {
            long_polls: share(4),
            connect: share(8),
            uploads: Semaphore::new(UPLOADS),
            msf: share(8),
            flink_rest: share(8),
            sql_gateway: share(8),
            other: share(8),
        }
    }

    /// Probes are not limited.
    pub fn enter(
        &self,
        protocol: Protocol,
        is_long_poll: bool,
    ) -> Result<Option<SemaphorePermit<'_>>, Refusal> {
        let lane = match protocol {
            Protocol::Probes => return Ok(None),
            _ if is_long_poll => &self.long_polls,
            Protocol::Connect => &self.connect,
            Protocol::Upload => &self.uploads,
            Protocol::Msf => &self.msf,
            Protocol::FlinkRest => &self.flink_rest,
            Protocol::SqlGateway => &self.sql_gateway,
            Protocol::Metrics | Protocol::Dashboard | Protocol::SignIn => &self.other,
        };
        lane.try_acquire().map(Some).map_err(|_| {
            let message = "the server is overloaded: too many similar requests are in progress; \
                           try again later";
            Refusal::new(RefusalKind::Overloaded, message)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_polls_do_not_starve_other_requests() {
        let lanes = Lanes::new(64);
        let poll = || lanes.enter(Protocol::Connect, true);
        let open: Vec<_> = (0..16).map(|_| poll().unwrap()).collect();
        assert_eq!(poll().unwrap_err().kind, RefusalKind::Overloaded);
        assert!(lanes.enter(Protocol::Connect, false).is_ok());
        drop(open);
        assert!(poll().is_ok());
    }
}
