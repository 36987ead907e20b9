//! A partition that knows the true age of its records.

use std::collections::VecDeque;

#[derive(Debug, Default, Clone)]
pub struct Partition {
    /// The second of arrival and the number of unread records, oldest first.
    queue: VecDeque<(u64, u64)>,
    pub unread: u64,
}

impl Partition {
    pub fn append(&mut self, second: u64, records: u64) {
        if records > 0 {
            self.queue.push_back((second, records));
            self.unread += records;
        }
    }

    pub fn read(&mut self, mut records: u64) {
        self.unread -= records;
        while records > 0 {
            let oldest = &mut self.queue[0].1;
            let taken = records.min(*oldest);
            *oldest -= taken;
            records -= taken;
            if *oldest == 0 {
                self.queue.pop_front();
            }
        }
    }

    /// The age of the oldest unread record.
    pub fn lag_seconds(&self, now: u64) -> u64 {
        self.queue.front().map_or(0, |(second, _)| now - second)
    }
}
