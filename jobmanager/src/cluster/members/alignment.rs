//! How far groups of aligned sources are, over all task managers. Pure.

use weir_common::alignment::{key, merged};
use weir_proto::v1;

/// So old may an answer be. What all task managers have said is not looked through with each heartbeat of each of them.
const LOOK_MS: i64 = 50;

#[derive(Debug, Default)]
pub struct AlignedGroups {
    merged: Vec<v1::AlignedGroup>,
    looked_ms: Option<i64>,
}

impl AlignedGroups {
    /// The groups that are asked for. `said`: what was last heard from each task manager.
    pub fn answer<'a>(
        &mut self,
        asked: &[v1::AlignedGroup],
        said: impl Iterator<Item = &'a v1::AlignedGroup>,
        now_ms: i64,
    ) -> Vec<v1::AlignedGroup> {
        if asked.is_empty() {
            return Vec::new();
        }
        if self.looked_ms.is_none_or(|ms| now_ms - ms >= LOOK_MS) {
            self.merged = merged(said);
            self.looked_ms = Some(now_ms);
        }
        let is_asked = |group: &&v1::AlignedGroup| asked.iter().any(|own| key(own) == key(group));
        self.merged.iter().filter(is_asked).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str, watermark_ms: i64, subtasks: u32) -> v1::AlignedGroup {
        v1::AlignedGroup {
            job_id: "job".to_owned(),
            attempt: 1,
            group: name.to_owned(),
            watermark_ms,
            subtasks,
        }
    }

    #[test]
    fn who_asks_learns_of_its_own_groups_what_all_have_said() {
        let mut groups = AlignedGroups::default();
        let said = [group("a", 7, 1), group("b", 1, 1), group("a", 5, 2)];
        assert!(groups.answer(&[], said.iter(), 0).is_empty());
        assert_eq!(
            groups.answer(&said[..1], said.iter(), 0),
            [group("a", 5, 3)]
        );
        let later = [group("a", 9, 1), group("a", 8, 2)];
        assert_eq!(
            groups.answer(&later[..1], later.iter(), LOOK_MS - 1),
            [group("a", 5, 3)]
        );
        assert_eq!(
            groups.answer(&later[..1], later.iter(), LOOK_MS),
            [group("a", 8, 3)]
        );
    }
}
