//! When one subtask counts as skewed, for the diagnosis and the autoscaler alike.

use crate::thresholds::SKEW;

/// The input of one subtask.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Per second.
    pub records: f64,
    /// Its fair share, such as its number of partitions.
    pub weight: f64,
}

/// The subtask with the most records, compared with the others of its vertex.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Peak {
    /// Its index among the loads.
    pub index: usize,
    /// Its records per second.
    pub records: f64,
    /// What it would get at the median rate of the others.
    pub typical: f64,
}

impl Peak {
    /// `None` without subtasks.
    pub fn of(loads: &[Load]) -> Option<Self> {
        let indexed = || loads.iter().enumerate();
        let (index, peak) = indexed().max_by(|a, b| a.1.records.total_cmp(&b.1.records))?;
        let mut others: Vec<f64> = indexed()
            .filter(|(other, load)| *other != index && load.weight > 0.0)
            .map(|(_, load)| load.records / load.weight)
            .collect();
        others.sort_by(f64::total_cmp);
        let median = others.get(others.len() / 2);
        Some(Self {
            index,
            records: peak.records,
            typical: median.map_or(peak.records, |median| median * peak.weight),
        })
    }

    /// Whether a hot key or partition dominates it.
    pub fn is_skewed(&self) -> bool {
        self.records > SKEW * self.typical
    }
}
