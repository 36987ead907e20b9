//! The messages that wait for a Java thread in `Endpoint.next()`.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use weir_jvm::Frame;
use weir_proto::jvm::{ToAttempt, ToSubtask, to_attempt, to_subtask};

#[derive(Default)]
pub struct Mailbox {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    frames: VecDeque<Frame>,
    bytes: usize,
    nudged: bool,
    closed: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Mail {
    Frame(Frame),
    /// The reading thread has work to do in Rust.
    Nudge,
}

impl Mailbox {
    pub fn tell_subtask(&self, kind: to_subtask::Kind) {
        self.post(Frame::new(&ToSubtask { kind: Some(kind) }));
    }

    pub fn tell_attempt(&self, kind: to_attempt::Kind, payload: Option<Bytes>) {
        self.post(Frame {
            payloads: Vec::from_iter(payload),
            ..Frame::new(&ToAttempt { kind: Some(kind) })
        });
    }

    pub fn post(&self, frame: Frame) {
        let mut queue = self.queue.lock();
        if !queue.closed {
            queue.bytes += size_of_frame(&frame);
            queue.frames.push_back(frame);
            self.changed.notify_one();
        }
    }

    /// Several nudges before the next [`Self::take`] count as one.
    pub fn nudge(&self) {
        self.queue.lock().nudged = true;
        self.changed.notify_one();
    }

    /// Senders whose messages are not limited by the protocol check this first.
    pub fn queued_bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Blocks until there is mail. `None`: the mailbox is closed.
    pub fn take(&self) -> Option<Mail> {
        let mut queue = self.queue.lock();
        while !queue.closed {
            if let Some(frame) = queue.frames.pop_front() {
                queue.bytes -= size_of_frame(&frame);
                return Some(Mail::Frame(frame));
            }
            if std::mem::take(&mut queue.nudged) {
                return Some(Mail::Nudge);
            }
            self.changed.wait(&mut queue);
        }
        None
    }

    /// Like [`Self::take`], for a mailbox that is never nudged.
    pub fn take_frame(&self) -> Option<Frame> {
        loop {
            if let Mail::Frame(frame) = self.take()? {
                return Some(frame);
            }
        }
    }

    /// Drops the unread messages and releases the reader.
    pub fn close(&self) {
        *self.queue.lock() = Queue {
            closed: true,
            ..Queue::default()
        };
        self.changed.notify_all();
    }
}

fn size_of_frame(frame: &Frame) -> usize {
    frame.message.len() + frame.payloads.iter().map(Bytes::len).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(message: u8, payloads: Vec<Bytes>) -> Frame {
        let message = vec![message];
        Frame { message, payloads }
    }

    #[test]
    fn messages_keep_their_order_and_nudges_merge() {
        let mailbox = Mailbox::default();
        mailbox.nudge();
        mailbox.post(frame(1, vec![]));
        mailbox.nudge();
        mailbox.post(frame(2, vec![Bytes::from_static(b"abc")]));
        assert_eq!(mailbox.queued_bytes(), 5);
        assert_eq!(mailbox.take_frame().unwrap().message, [1]);
        assert_eq!(mailbox.take_frame().unwrap().message, [2]);
        assert_eq!(mailbox.take(), Some(Mail::Nudge));
        mailbox.post(frame(3, vec![]));
        assert_eq!(mailbox.take_frame().unwrap().message, [3]);
        assert_eq!(mailbox.queued_bytes(), 0);
    }

    #[test]
    fn closing_releases_the_reader() {
        let mailbox = Mailbox::default();
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| mailbox.take());
            mailbox.close();
            assert_eq!(reader.join().unwrap(), None);
        });
        mailbox.post(frame(1, vec![]));
        assert_eq!(mailbox.take(), None);
    }
}
