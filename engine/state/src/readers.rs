//! Threads that read from the disk for all databases of a process. RocksDB reads the blocks of one look-up after the other, and a disk that gives
//! ten thousand of them a second to one reader gives several times as many to a dozen.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use parking_lot::Mutex;

use crate::writer::STUCK_AFTER;
use crate::{Result, StateError};

/// Reads at once. They wait for the disk, and take next to no processor time.
const THREADS: usize = 16;

type Job = Box<dyn FnOnce() + Send>;

/// The threads; joined when this is dropped.
pub(crate) struct Readers {
    jobs: Option<SyncSender<Job>>,
    threads: Vec<JoinHandle<()>>,
}

impl Readers {
    pub(crate) fn start() -> Result<Self> {
        let (jobs, next) = sync_channel::<Job>(THREADS);
        let next = Arc::new(Mutex::new(next));
        let thread = |_| {
            let next = Arc::clone(&next);
            std::thread::Builder::new()
                .name("weir-read".to_owned())
                .spawn(move || work(&next))
        };
        let threads = (0..THREADS).map(thread).collect::<std::io::Result<_>>();
        Ok(Self {
            jobs: Some(jobs),
            threads: threads.map_err(|error| {
                StateError::local("failed to start the state reader threads", &error)
            })?,
        })
    }

    /// Does `read` for each part on some thread, the last part on this one; the results in the parts' order. `None` for one whose reading
    /// panicked or does not end.
    pub(crate) fn read<P, R>(
        &self,
        mut parts: Vec<P>,
        read: impl Fn(P) -> R + Send + Sync + 'static,
    ) -> Vec<Option<R>>
    where
        P: Send + 'static,
        R: Send + 'static,
    {
        let own = parts.pop();
        let read = Arc::new(read);
        let answers: Vec<Receiver<R>> = parts
            .into_iter()
            .map(|part| {
                let (answer, answered) = sync_channel(1);
                let read = Arc::clone(&read);
                let job: Job = Box::new(move || {
                    let found = read(part);
                    // What it holds is the asker's alone when that has all answers.
                    drop(read);
                    // Whoever asked waits for the answer, unless it has panicked.
                    let _ = answer.send(found);
                });
                if let Some(jobs) = &self.jobs {
                    // Refused only if all threads have panicked; then the answer is missing, too.
                    drop(jobs.send(job));
                }
                answered
            })
            .collect();
        let own = own.map(|part| read(part));
        let answers = answers
            .into_iter()
            .map(|answered| answered.recv_timeout(STUCK_AFTER).ok());
        answers.chain(own.map(Some)).collect()
    }
}

/// Waits for jobs without a limit: they end with [`Readers`].
fn work(next: &Mutex<Receiver<Job>>) {
    loop {
        let job = next.lock().recv();
        match job {
            // The threads serve all jobs and must outlive a panic. The asker sees a missing answer.
            Ok(job) => drop(std::panic::catch_unwind(std::panic::AssertUnwindSafe(job))),
            Err(_) => return,
        }
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.jobs = None;
        for thread in self.threads.drain(..) {
            // One that panicked has told the panic itself.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panicking_reads_do_not_end_the_shared_threads() {
        let readers = Readers::start().unwrap();
        // The last part is read on this thread.
        let parts: Vec<usize> = (0..=2 * THREADS).rev().collect();
        let answers = readers.read(parts, |part| assert_eq!(part, 0));
        assert_eq!(answers.iter().flatten().count(), 1);
        assert_eq!(readers.read(vec![1, 2], |part| part), [Some(1), Some(2)]);
    }

    #[test]
    fn answers_come_in_the_order_of_the_parts() {
        let readers = Readers::start().unwrap();
        let parts: Vec<u64> = (0..200).collect();
        let doubled = readers.read(parts, |part| {
            std::thread::sleep(std::time::Duration::from_micros(part * 7 % 50));
            part * 2
        });
        let expected: Vec<_> = (0..200).map(|part| Some(part * 2)).collect();
        assert_eq!(doubled, expected);
        assert!(readers.read(Vec::<u8>::new(), |part| part).is_empty());
    }
}
