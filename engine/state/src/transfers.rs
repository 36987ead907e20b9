//! The right to use the network, shared by all states of a process: so many files at once, and for uploads so many bytes a second.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::Instant;

use crate::{Result, StateError};

/// How often those who send look whether anybody still waits for it.
const LOOK: Duration = Duration::from_millis(100);

/// See the module.
#[derive(Debug, Clone)]
pub struct Transfers {
    runtime: Handle,
    permits: Arc<Semaphore>,
    limit: usize,
    pace: Option<Arc<Pace>>,
    given_up: Arc<watch::Sender<bool>>,
}

impl Transfers {
    /// At most `limit` files at once are under way, on `runtime`.
    pub fn new(runtime: Handle, limit: usize) -> Self {
        let limit = limit.max(1);
        Self {
            runtime,
            permits: Arc::new(Semaphore::new(limit)),
            limit,
            pace: None,
            given_up: Arc::default(),
        }
    }

    /// The same right, for one user who may come to an end before the others.
    #[must_use]
    pub fn of_one(&self) -> Self {
        Self {
            given_up: Arc::default(),
            ..self.clone()
        }
    }

    /// What is under way for this user ends with an error at once, and so does what would follow: others wait for the network.
    pub fn give_up(&self) {
        self.given_up.send_replace(true);
    }

    /// For work between two transfers.
    pub(crate) fn check(&self) -> Result<()> {
        match *self.given_up.borrow() {
            true => Err(StateError::GivenUp),
            false => Ok(()),
        }
    }

    /// Uploads take no more than this on average; 0: no limit.
    #[must_use]
    pub fn with_upload_limit(mut self, bytes_a_second: u64) -> Self {
        self.pace = (bytes_a_second > 0).then(|| Arc::new(Pace::new(bytes_a_second)));
        self
    }

    /// Files at once.
    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Waits until so many bytes may be sent.
    async fn before_upload(&self, bytes: u64) {
        if bytes > 0
            && let Some(pace) = &self.pace
        {
            pace.turn(bytes).await;
        }
    }

    /// Waits for one call of the object store. Blocks.
    pub(crate) fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(call)
    }

    /// Does `transfer` for each item; the first error ends all. Blocks.
    pub(crate) fn run<T, R, F>(&self, items: Vec<T>, transfer: impl Fn(T) -> F) -> Result<Vec<R>>
    where
        F: Future<Output = Result<R>>,
    {
        self.upload(items, |_| 0, &|| true, transfer)
    }

    /// As [`Self::run`], at the pace of uploads: `size` is how many bytes an item sends. Ends with an error soon after `is_wanted` says no, also
    /// in the middle of an item.
    pub(crate) fn upload<T, R, F>(
        &self,
        items: Vec<T>,
        size: impl Fn(&T) -> u64,
        is_wanted: &dyn Fn() -> bool,
        transfer: impl Fn(T) -> F,
    ) -> Result<Vec<R>>
    where
        F: Future<Output = Result<R>>,
    {
        let all = stream::iter(items)
            .map(|item| {
                let (bytes, transfer) = (size(&item), transfer(item));
                async move {
                    // Without a permit: downloads do not wait for the pace of uploads.
                    self.before_upload(bytes).await;
                    // Never closed, so there is no error to tell.
                    let _permit = self.permits.acquire().await;
                    transfer.await
                }
            })
            .buffered(self.limit)
            .try_collect::<Vec<R>>();
        let unwanted = async {
            while is_wanted() {
                tokio::time::sleep(LOOK).await;
            }
        };
        let mut given_up = self.given_up.subscribe();
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                // The sender lives as long as this, so there is no error to tell.
                _ = given_up.wait_for(|given_up| *given_up) => Err(StateError::GivenUp),
                () = unwanted => Err(StateError::GivenUp),
                done = all => done,
            }
        })
    }
}

/// Spreads uploads over time: each begins when those before it would be through at the agreed rate. Who waits has taken none of that time yet, so
/// one that gives up leaves no gap.
#[derive(Debug)]
struct Pace {
    bytes_a_second: u64,
    free_at: Mutex<Instant>,
}

impl Pace {
    fn new(bytes_a_second: u64) -> Self {
        Self {
            bytes_a_second,
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Waits until an upload of so many bytes may begin.
    async fn turn(&self, bytes: u64) {
        let mut free_at = self.free_at.lock().await;
        let begin = (*free_at).max(Instant::now());
        tokio::time::sleep_until(begin).await;
        let seconds = bytes as f64 / self.bytes_a_second as f64;
        *free_at = begin + Duration::from_secs_f64(seconds);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn uploads_wait_for_those_before_them_at_the_agreed_rate() {
        let pace = Pace::new(1000);
        let started = Instant::now();
        runtime().block_on(async {
            for bytes in [50, 30, 1] {
                pace.turn(bytes).await;
            }
        });
        assert!(started.elapsed() >= Duration::from_millis(80));
    }

    #[test]
    fn an_upload_that_is_given_up_before_its_turn_leaves_no_gap() {
        let runtime = runtime();
        let transfers = Transfers::new(runtime.handle().clone(), 4).with_upload_limit(1000);
        let upload = |bytes: u64, is_wanted: &dyn Fn() -> bool| {
            let items = vec![bytes; 2];
            transfers.upload(items, |bytes| *bytes, is_wanted, |_| async { Ok(()) })
        };
        // The next turn is in an hour.
        let first = transfers.upload(vec![()], |()| 3_600_000, &|| true, |()| async { Ok(()) });
        first.unwrap();
        let free_at = || *transfers.pace.as_ref().unwrap().free_at.blocking_lock();
        let before = free_at();
        let looks = Cell::new(0);
        let wanted_once = || looks.replace(looks.get() + 1) == 0;
        let given_up = upload(3_600_000, &wanted_once);
        assert!(matches!(given_up, Err(StateError::GivenUp)));
        assert_eq!(free_at(), before);
    }

    #[test]
    fn an_upload_that_nobody_wants_any_more_ends_in_the_middle() {
        let runtime = runtime();
        let transfers = Transfers::new(runtime.handle().clone(), 1);
        let looks = Cell::new(0);
        let wanted_once = || looks.replace(looks.get() + 1) == 0;
        let endless = |()| std::future::pending::<Result<()>>();
        let ended = transfers.upload(vec![()], |_| 0, &wanted_once, endless);
        assert!(matches!(ended, Err(StateError::GivenUp)));
    }

    fn runtime() -> tokio::runtime::Runtime {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(1).enable_all().build().unwrap()
    }

    #[test]
    fn who_gives_up_leaves_the_network_to_the_others() {
        let runtime = runtime();
        let all = Transfers::new(runtime.handle().clone(), 1);
        let one = all.of_one();
        let (begins, begun) = std::sync::mpsc::channel();
        let endless = || {
            one.run(vec![()], |()| async {
                begins.send(()).unwrap();
                std::future::pending::<Result<()>>().await
            })
        };
        let ended = std::thread::scope(|scope| {
            let waiting = scope.spawn(endless);
            begun.recv_timeout(Duration::from_secs(60)).unwrap();
            one.give_up();
            waiting.join().unwrap()
        });
        assert!(matches!(ended, Err(StateError::GivenUp)));
        assert!(matches!(endless(), Err(StateError::GivenUp)));
        let done = all.run(vec![7], |number| async move { Ok(number) });
        assert_eq!(done.unwrap(), [7]);
    }

    #[test]
    fn downloads_do_not_wait_for_the_pace_of_uploads() {
        let runtime = runtime();
        let transfers = Transfers::new(runtime.handle().clone(), 1).with_upload_limit(1);
        let upload = |bytes: u64| {
            transfers.upload(vec![bytes], |bytes| *bytes, &|| true, |_| async { Ok(()) })
        };
        // The next one has to wait for an hour.
        upload(3600).unwrap();
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| upload(1));
            // An upload holds this lock while it waits for its turn.
            let free_at = &transfers.pace.as_ref().unwrap().free_at;
            while free_at.try_lock().is_ok() {
                assert!(!waiting.is_finished());
                std::thread::yield_now();
            }
            transfers.run(vec![()], |()| async { Ok(()) }).unwrap();
            assert!(!waiting.is_finished());
            transfers.give_up();
            assert!(waiting.join().unwrap().is_err());
        });
    }
}
