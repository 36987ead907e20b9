//! Threads that do a reader's or writer's I/O, so that the slot's thread never blocks. Their owner joins them; the queue between is bounded.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, unbounded};
use parking_lot::Mutex;
use weir_dataflow::guard::guarded;
use weir_dataflow::{Deferred, Error, Result, SlotWaker};

fn start(name: &str, run: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    let span = tracing::Span::current();
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || span.in_scope(run))
        .map_err(|error| Error::io(format!("cannot start the thread '{name}'"), error))
}

fn join(handle: &mut Option<JoinHandle<()>>) {
    if let Some(handle) = handle.take()
        && handle.join().is_err()
    {
        tracing::error!("connector I/O thread panicked");
    }
}

/// A thread that makes items for a reader.
pub struct Producer<T> {
    items: Option<Receiver<Result<T>>>,
    stop: Arc<AtomicBool>,
    waker: SlotWaker,
    handle: Option<JoinHandle<()>>,
}

/// Where the thread puts its items.
pub struct Outlet<T> {
    items: Sender<Result<T>>,
    stop: Arc<AtomicBool>,
    waker: SlotWaker,
}

/// The reader was closed: the thread is to end.
#[derive(Debug)]
pub struct Closed;

impl<T> Outlet<T> {
    /// Waits for room.
    pub fn send(&self, item: T) -> std::result::Result<(), Closed> {
        let sent = self.items.send(Ok(item)).map_err(|_| Closed);
        self.waker.wake();
        sent
    }

    /// Waits; ends early when the reader is closed.
    pub fn sleep(&self, duration: Duration) -> std::result::Result<(), Closed> {
        const STEP: Duration = Duration::from_millis(50);
        let mut left = duration;
        while !left.is_zero() && !self.is_closed() {
            let step = left.min(STEP);
            std::thread::sleep(step);
            left -= step;
        }
        if self.is_closed() {
            Err(Closed)
        } else {
            Ok(())
        }
    }

    pub fn is_closed(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}

/// What a producer has.
pub enum Produced<T> {
    Item(T),
    /// Nothing now; the slot is woken when there is.
    Nothing,
    /// The thread has ended, and all its items were taken.
    End,
}

impl<T: Send + 'static> Producer<T> {
    /// `work` gives its items to the outlet until it is done or the outlet is closed. An error that it returns comes behind the items.
    pub fn spawn(
        name: &str,
        capacity: usize,
        waker: SlotWaker,
        work: impl FnOnce(&Outlet<T>) -> Result<()> + Send + 'static,
    ) -> Result<Self> {
        let (sender, items) = bounded(capacity);
        let stop = Arc::new(AtomicBool::new(false));
        let outlet = Outlet {
            items: sender,
            stop: Arc::clone(&stop),
            waker: waker.clone(),
        };
        let handle = start(name, move || {
            // An uncaught panic would close the queue, which the reader takes for the end of the data.
            if let Err(error) = guarded(|| work(&outlet)) {
                // The reader may be gone; then nobody needs the error.
                let _ = outlet.items.send(Err(error));
            }
            let waker = outlet.waker.clone();
            drop(outlet);
            waker.wake();
        })?;
        Ok(Self {
            items: Some(items),
            stop,
            waker,
            handle: Some(handle),
        })
    }

    pub fn poll(&mut self) -> Result<Produced<T>> {
        let Some(items) = &self.items else {
            return Ok(Produced::End);
        };
        match items.try_recv() {
            Ok(item) => item.map(Produced::Item),
            Err(TryRecvError::Empty) => Ok(Produced::Nothing),
            Err(TryRecvError::Disconnected) => Ok(Produced::End),
        }
    }

    pub fn close(&mut self) {
        self.stop.store(true, Ordering::Release);
        // A thread that waits for room gets an error now.
        self.items = None;
        join(&mut self.handle);
        self.waker.wake();
    }
}

impl<T> Drop for Producer<T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.items = None;
        join(&mut self.handle);
    }
}

/// A thread that carries out the commands of a writer, in order.
pub struct Worker<C> {
    commands: Option<Sender<C>>,
    capacity: usize,
    failure: Arc<Mutex<Option<Error>>>,
    /// The text of `failure`, which remains after the slot has taken the error.
    cause: Arc<OnceLock<String>>,
    /// Disconnects when the thread ends, after it has set `cause`.
    ended: Receiver<()>,
    /// Whether the slot is to be woken after the next command.
    is_awaited: Arc<AtomicBool>,
    /// Commands that have not succeeded yet.
    unfinished: Arc<AtomicUsize>,
    handle: Option<JoinHandle<()>>,
}

/// How often an idle worker is given a turn, unless it says otherwise.
const TURN: Duration = Duration::from_secs(1);
/// A worker whose turn is this near is not woken for each command, but only when its queue is half full.
const NAP: Duration = Duration::from_millis(5);

/// What a worker thread does.
pub trait Work<C>: Send {
    /// Carries out a command. An error ends the thread and surfaces in [`Worker::ready`].
    fn run(&mut self, command: C) -> Result<()>;

    /// Called when no command has come for [`Self::patience`].
    fn idle(&mut self) -> Result<()> {
        Ok(())
    }

    /// How long to wait for a command now.
    fn patience(&self) -> Duration {
        TURN
    }
}

impl<C: Send + 'static> Worker<C> {
    pub fn spawn(
        name: &str,
        capacity: usize,
        waker: SlotWaker,
        mut work: impl Work<C> + 'static,
    ) -> Result<Self> {
        // [`Self::ready`] bounds the queue: beyond `capacity` it takes only what one input of the operators in front gives, and barriers.
        let (sender, commands) = unbounded::<C>();
        let failure = Arc::new(Mutex::new(None));
        let failed = Arc::clone(&failure);
        let cause = Arc::new(OnceLock::new());
        let thread_cause = Arc::clone(&cause);
        let (running, ended) = bounded(0);
        let is_awaited = Arc::new(AtomicBool::new(true));
        let must_wake = Arc::clone(&is_awaited);
        let unfinished = Arc::new(AtomicUsize::new(0));
        let remaining = Arc::clone(&unfinished);
        let handle = start(name, move || {
            loop {
                if commands.is_empty() && work.patience() <= NAP {
                    std::thread::park_timeout(work.patience());
                }
                let done = match commands.recv_timeout(work.patience()) {
                    Ok(command) => guarded(|| work.run(command)).inspect(|()| {
                        remaining.fetch_sub(1, Ordering::SeqCst);
                    }),
                    Err(RecvTimeoutError::Timeout) => guarded(|| work.idle()),
                    Err(RecvTimeoutError::Disconnected) => break,
                };
                if let Err(error) = done {
                    thread_cause.get_or_init(|| error.to_string());
                    *failed.lock() = Some(error);
                    break;
                }
                if must_wake.swap(false, Ordering::SeqCst) {
                    waker.wake();
                }
            }
            // Whoever waits for an answer to a command finds its channel closed.
            drop((commands, running));
            waker.wake();
        })?;
        Ok(Self {
            commands: Some(sender),
            capacity,
            failure,
            cause,
            ended,
            is_awaited,
            unfinished,
            handle: Some(handle),
        })
    }

    /// Whether there is room for data. The thread's error comes out here, once.
    pub fn ready(&self) -> Result<bool> {
        if let Some(error) = self.failure.lock().take() {
            return Err(error);
        }
        Ok(self.commands.as_ref().is_some_and(|commands| {
            commands.len() < self.capacity || self.queued() < self.capacity
        }))
    }

    /// Commands that the thread has not begun. The slot is woken when it has finished another one.
    pub fn queued(&self) -> usize {
        self.is_awaited.store(true, Ordering::SeqCst);
        self.commands.as_ref().map_or(0, Sender::len)
    }

    /// Whether every command has been carried out. If not, the slot is woken after the next one.
    pub fn is_done(&self) -> Result<bool> {
        self.ready()?;
        self.is_awaited.store(true, Ordering::SeqCst);
        Ok(self.unfinished.load(Ordering::SeqCst) == 0)
    }

    /// Does not wait.
    pub fn submit(&self, command: C) -> Result<()> {
        self.unfinished.fetch_add(1, Ordering::SeqCst);
        let sent = match &self.commands {
            Some(commands) => commands.send(command).is_ok(),
            None => false,
        };
        if sent {
            if 2 * self.commands.as_ref().map_or(0, Sender::len) >= self.capacity {
                self.wake();
            }
            return Ok(());
        }
        Err(self.failure.lock().take().unwrap_or_else(|| {
            Error::Internal("the sink writer's I/O thread stopped unexpectedly".to_owned())
        }))
    }

    /// Submits a command that has an answer. If the thread fails first, the answer has its error,
    /// because the checkpoint can report the failure before the slot does.
    pub fn request<T: Send + 'static>(
        &self,
        system: &'static str,
        command: impl FnOnce(Sender<Result<T>>) -> C,
    ) -> Result<Deferred<T>> {
        let (sender, reply) = bounded(1);
        self.submit(command(sender))?;
        let (ended, cause) = (self.ended.clone(), Arc::clone(&self.cause));
        Ok(Box::new(move || {
            answer_or_cause(system, &reply, || {
                // A failing command drops its sender before the thread has the error.
                let _ = ended.recv_timeout(ANSWER_TIMEOUT);
                cause.get().cloned()
            })
        }))
    }

    /// Makes the thread begin the submitted commands now, even if its turn is near.
    pub fn wake(&self) {
        if let Some(handle) = &self.handle {
            handle.thread().unpark();
        }
    }

    pub fn close(&mut self) {
        self.commands = None;
        join(&mut self.handle);
    }
}

impl<C> Drop for Worker<C> {
    fn drop(&mut self) {
        self.commands = None;
        join(&mut self.handle);
    }
}

/// How long a barrier waits for what was written before it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits for the answer of a writer that also sends its failure as an answer.
pub fn answer<T>(system: &'static str, reply: &Receiver<Result<T>>) -> Result<T> {
    answer_or_cause(system, reply, || None)
}

fn answer_or_cause<T>(
    system: &'static str,
    reply: &Receiver<Result<T>>,
    cause: impl FnOnce() -> Option<String>,
) -> Result<T> {
    const FAILED: &str = "the sink writer failed before the checkpoint barrier";
    let message = match reply.recv_timeout(ANSWER_TIMEOUT) {
        Ok(answer) => return answer,
        Err(RecvTimeoutError::Timeout) => "flush timed out after 10 minutes".to_owned(),
        Err(RecvTimeoutError::Disconnected) => match cause() {
            Some(cause) => format!("{FAILED}: {cause}"),
            None => FAILED.to_owned(),
        },
    };
    Err(Error::External { system, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Napping(Sender<u32>);

    impl Work<u32> for Napping {
        fn run(&mut self, command: u32) -> Result<()> {
            self.0.send(command).unwrap();
            Ok(())
        }

        fn patience(&self) -> Duration {
            NAP
        }
    }

    #[test]
    fn a_worker_is_not_done_while_it_runs_a_command() {
        let (sender, done) = bounded(0);
        let mut worker = Worker::spawn("test", 8, SlotWaker::none(), Napping(sender)).unwrap();
        worker.submit(1).unwrap();
        let was_done = worker.is_done().unwrap();
        assert_eq!(done.recv_timeout(ANSWER_TIMEOUT), Ok(1));
        worker.close();
        assert!(!was_done && worker.is_done().unwrap());
    }

    #[test]
    fn a_worker_that_is_not_woken_still_runs_every_command_in_order() {
        let (sender, done) = unbounded();
        let worker = Worker::spawn("test", 8, SlotWaker::none(), Napping(sender)).unwrap();
        for burst in [1, 3, 20] {
            (0..burst).for_each(|command| worker.submit(command).unwrap());
            for command in 0..burst {
                assert_eq!(done.recv_timeout(ANSWER_TIMEOUT), Ok(command));
            }
        }
    }

    #[test]
    fn every_open_request_names_the_cause_of_a_failure() {
        struct Rejecting(Receiver<()>);
        impl Work<Sender<Result<()>>> for Rejecting {
            fn run(&mut self, reply: Sender<Result<()>>) -> Result<()> {
                drop(reply);
                self.0.recv().unwrap();
                Err(Error::Data("no key".to_owned()))
            }
        }
        let (release, gate) = bounded(0);
        let worker = Worker::spawn("test", 8, SlotWaker::none(), Rejecting(gate)).unwrap();
        let running = worker.request("test", |reply| reply).unwrap();
        let queued = worker.request("test", |reply| reply).unwrap();
        release.send(()).unwrap();
        assert!(running().unwrap_err().to_string().ends_with(": no key"));
        assert!(worker.ready().unwrap_err().is_fatal());
        assert!(queued().unwrap_err().to_string().ends_with(": no key"));
    }

    #[test]
    fn a_panic_of_a_producer_is_an_error_and_not_the_end_of_the_data() {
        let read = |_: &Outlet<()>| panic!("broken reader");
        let mut producer = Producer::spawn("test", 1, SlotWaker::none(), read).unwrap();
        join(&mut producer.handle);
        let error = producer.poll().err().unwrap();
        assert!(error.to_string().contains("broken reader"), "{error}");
    }

    #[test]
    fn a_panic_of_a_worker_is_an_error() {
        struct Broken;
        impl Work<()> for Broken {
            fn run(&mut self, (): ()) -> Result<()> {
                panic!("broken writer")
            }
        }
        let mut worker = Worker::spawn("test", 1, SlotWaker::none(), Broken).unwrap();
        worker.submit(()).unwrap();
        join(&mut worker.handle);
        let error = worker.ready().unwrap_err();
        assert!(error.to_string().contains("broken writer"), "{error}");
    }
}
