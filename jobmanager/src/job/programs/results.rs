//! The accumulators of recently finished jobs, in the leader's memory.

use std::collections::VecDeque;

use parking_lot::Mutex;

const JOBS_MAX: usize = 200;
/// Of all jobs together. One job's accumulators then also fit into a response.
const BYTES_MAX: usize = 60 << 20;

type Accumulators = Vec<Vec<u8>>;

#[derive(Default)]
pub struct Results(Mutex<VecDeque<(String, Accumulators)>>);

impl Results {
    /// Evicts the oldest results. One that exceeds the limit alone is not kept.
    pub fn insert(&self, job_id: &str, accumulators: Accumulators) {
        let size = |all: &Accumulators| all.iter().map(Vec::len).sum::<usize>();
        let mut jobs = self.0.lock();
        jobs.retain(|(id, _)| id != job_id);
        if size(&accumulators) > BYTES_MAX {
            tracing::warn!(job = %job_id, "discarding accumulators of more than {BYTES_MAX} bytes");
            return;
        }
        jobs.push_back((job_id.to_owned(), accumulators));
        let mut bytes: usize = jobs.iter().map(|(_, it)| size(it)).sum();
        while (bytes > BYTES_MAX || jobs.len() > JOBS_MAX)
            && let Some((_, oldest)) = jobs.pop_front()
        {
            bytes -= size(&oldest);
        }
    }

    pub fn get(&self, job_id: &str) -> Option<Accumulators> {
        let jobs = self.0.lock();
        let found = jobs.iter().find(|(id, _)| id == job_id);
        found.map(|(_, accumulators)| accumulators.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_results_make_room() {
        let results = Results::default();
        let kept = || ["a", "b", "c"].map(|id| results.get(id).is_some());
        results.insert("a", vec![vec![0; BYTES_MAX]]);
        results.insert("b", vec![vec![0; BYTES_MAX + 1]]);
        assert_eq!(kept(), [true, false, false]);
        results.insert("c", vec![vec![1]]);
        assert_eq!(kept(), [false, false, true]);
        (0..JOBS_MAX).for_each(|id| results.insert(&id.to_string(), Vec::new()));
        assert_eq!(kept(), [false; 3]);
    }
}
