//! Decides where one split switches from the archive to the stream, and whether records are missing in between. No I/O.

use std::ops::Range;

use super::{Log, Position};

/// So many consecutive offsets may be missing from the archive of a partition with transactions, each of which takes one for its marker.
const MARKERS_MAX: Position = Position::from_i128(8);

#[derive(Debug, Clone, Default)]
pub(super) struct Split {
    pub name: String,
    /// `None` if the stream no longer has the split.
    pub log: Option<Log>,
    /// From the archive's first position to just after its last.
    pub archived: Option<Range<Position>>,
    /// The rows before it have been emitted, or are not wanted.
    pub next: Option<Position>,
    /// Where a replay ends.
    pub limit: Option<Position>,
    /// Whether positions are consecutive offsets.
    pub is_dense: bool,
}

/// Records that neither table has, or may have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Gap {
    /// The last position of the archive, and the first of the stream.
    BeforeStream(Option<Position>, Option<Position>),
    /// The archive has lost the rows from here on.
    Pruned(Position),
    Within(Range<Position>),
    /// From here on, only a compacted topic has the records.
    Compacted(Position),
}

impl Split {
    fn has(&self, property: fn(&Log) -> bool) -> bool {
        self.log.as_ref().is_some_and(property)
    }

    pub fn is_compacted(&self) -> bool {
        self.has(|log| log.is_compacted)
    }

    /// From where the stream can stand in for the archive.
    pub fn oldest(&self) -> Option<Position> {
        let archived = self.archived.as_ref().filter(|_| self.is_compacted());
        self.log
            .as_ref()?
            .oldest
            .max(archived.map(|archived| archived.end))
    }

    /// The first position that either table has.
    pub fn first(&self) -> Option<Position> {
        let archived = self.archived.iter().map(|archived| archived.start);
        archived.chain(self.oldest()).min()
    }

    /// Whether the archive's last record is still in the stream.
    pub fn overlaps(&self) -> bool {
        let ends = self.archived.as_ref().zip(self.oldest());
        ends.is_some_and(|(archived, oldest)| archived.end > oldest)
    }

    fn markers(&self) -> Position {
        if self.has(|log| log.has_markers) {
            MARKERS_MAX
        } else {
            Position::ZERO
        }
    }

    /// Whether the stream continues rows that end just before `end`. Without consecutive offsets, only a common record proves that.
    fn continues(&self, end: Position) -> bool {
        let follows = |oldest| end > oldest || (self.is_dense && end == oldest);
        self.oldest().is_some_and(follows) || self.end().is_some_and(|limit| end >= limit)
    }

    /// Whether the stream has all rows that are still to be emitted.
    pub fn can_switch(&self) -> bool {
        self.next.is_some_and(|next| self.continues(next))
    }

    fn end(&self) -> Option<Position> {
        if self.is_dense {
            return self.limit;
        }
        // A reader that has had no record of a shard has only a time, but it is past those that have expired.
        Some(self.limit?.max(self.oldest()?))
    }

    /// The positions that the archive has yet to supply.
    pub fn wanted(&self) -> Range<Position> {
        let Some(archived) = &self.archived else {
            return Position::ZERO..Position::ZERO;
        };
        let end = match self.oldest() {
            // The rows of the stream would come out of order.
            Some(oldest) if self.has(|log| log.has_parent) || oldest < archived.start => {
                archived.start
            }
            Some(oldest) if oldest < archived.end && !self.is_dense => {
                oldest + ((archived.end - oldest) >> 1u8).max(Position::ONE)
            }
            // A partition without a row from the stream would hold the watermark back.
            Some(oldest) if self.is_dense && oldest < archived.end - Position::ONE => {
                archived.end - Position::ONE
            }
            _ => archived.end,
        };
        self.next.unwrap_or(archived.start)..self.end().map_or(end, |limit| limit.min(end))
    }

    /// `is_current` says that the archive overlaps another split, so that a split without records has been quiet.
    pub fn gap(&self, is_current: bool) -> Option<Gap> {
        if self.is_compacted() && self.oldest() < self.log.as_ref()?.end {
            return self.oldest().map(Gap::Compacted);
        }
        if self.can_switch() || self.has(|log| log.has_parent) {
            return None;
        }
        let start = self.archived.as_ref().map(|archived| archived.start);
        if let Some(next) = self.next.filter(|next| {
            !self.is_dense && start.or(self.oldest()).is_none_or(|start| start > *next)
        }) {
            return Some(Gap::Pruned(next));
        }
        let log = self.log.as_ref()?;
        let end = self.archived.as_ref().map(|archived| archived.end);
        let has_gap = match (end, log.oldest) {
            // The last offset of a transaction is its marker. Any other that has expired may be a record that was not archived yet.
            (Some(end), Some(_)) if log.has_markers && log.oldest == log.end => {
                !self.continues(end + Position::ONE)
            }
            (Some(end), Some(_)) => !self.continues(end),
            (None, Some(_)) => !log.is_whole && self.end() != Some(Position::ZERO),
            (_, None) => !log.is_whole && !is_current,
        };
        has_gap.then(|| Gap::BeforeStream(end.map(|end| end - Position::ONE), log.oldest))
    }

    /// The offsets that are in neither table if `found` is the archive's next one.
    pub fn hole_before(&self, found: Position) -> Option<Gap> {
        let surviving = self.log.as_ref()?.oldest.filter(|_| self.is_compacted());
        let missing = self.next.or(surviving)?..found.min(self.oldest()?);
        (self.is_dense && missing.end - missing.start > self.markers())
            .then_some(Gap::Within(missing))
    }

    /// How many of the archive's next rows precede a hole. If the stream still has a missing offset, it takes over there, because the
    /// archive may be about to publish that record.
    pub fn consecutive(&self, positions: &[Position]) -> usize {
        let Some(oldest) = self.oldest().filter(|_| self.is_dense) else {
            return positions.len();
        };
        let both = self.next.zip(positions.first());
        if both.is_some_and(|(next, first)| *first > next.max(oldest)) {
            return 0;
        }
        let (none, markers) = (Position::ZERO, self.markers());
        let hole = positions.array_windows().position(|&[last, found]| {
            let allowed = if found > oldest { none } else { markers };
            found - last - Position::ONE > allowed
        });
        hole.map_or(positions.len(), |last| last + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(position: i128) -> Position {
        Position::from_i128(position)
    }

    fn split(is_dense: bool, archived: Option<Range<i128>>, oldest: Option<i128>) -> Split {
        Split {
            log: Some(Log {
                oldest: oldest.map(at),
                is_whole: oldest == Some(0),
                ..Log::default()
            }),
            archived: archived.map(|range| at(range.start)..at(range.end)),
            is_dense,
            ..Split::default()
        }
    }

    fn with(mut split: Split, next: Option<i128>, change: fn(&mut Log)) -> Split {
        change(split.log.as_mut().unwrap());
        split.next = next.map(at);
        split
    }

    #[test]
    fn offsets_switch_at_the_end_of_the_archive_and_others_in_the_middle_of_the_overlap() {
        assert_eq!(split(true, Some(0..100), Some(60)).wanted(), at(0)..at(99));
        assert_eq!(split(true, Some(0..100), Some(99)).wanted(), at(0)..at(100));
        assert_eq!(split(false, Some(0..100), Some(60)).wanted(), at(0)..at(80));
        assert_eq!(
            split(false, Some(0..100), Some(99)).wanted(),
            at(0)..at(100)
        );
        assert!(split(true, Some(70..100), Some(60)).wanted().is_empty());
        let replayed = Split {
            limit: Some(at(65)),
            next: Some(at(10)),
            ..split(true, Some(0..100), Some(60))
        };
        assert_eq!(replayed.wanted(), at(10)..at(65));
        let expired = Split {
            log: None,
            ..split(false, Some(5..100), None)
        };
        assert_eq!(
            (expired.wanted(), expired.gap(false)),
            (at(5)..at(100), None)
        );
    }

    #[test]
    fn a_compacted_topic_does_not_stand_in_for_the_archive() {
        let compacted = |next| {
            with(split(true, Some(20..100), Some(0)), next, |log| {
                log.is_compacted = true
            })
        };
        assert_eq!(compacted(None).wanted(), at(20)..at(100));
        assert_eq!(
            compacted(None).hole_before(at(20)),
            Some(Gap::Within(at(0)..at(20)))
        );
        assert_eq!(
            compacted(Some(30)).hole_before(at(31)),
            Some(Gap::Within(at(30)..at(31)))
        );
        let ahead = with(compacted(None), None, |log| log.end = Some(at(101)));
        assert_eq!(
            (compacted(None).gap(true), ahead.gap(true)),
            (None, Some(Gap::Compacted(at(100))))
        );
        assert!(!compacted(Some(99)).can_switch() && compacted(Some(100)).can_switch());
    }

    #[test]
    fn an_archive_that_loses_unread_rows_is_noticed() {
        let resumed = |next| with(split(false, Some(20..100), Some(60)), Some(next), |_| {});
        assert_eq!(resumed(20).gap(true), None);
        assert_eq!(resumed(15).gap(true), Some(Gap::Pruned(at(15))));
    }

    #[test]
    fn only_consecutive_offsets_can_meet_without_overlapping() {
        let gap = |is_dense, oldest| split(is_dense, Some(0..100), Some(oldest)).gap(true);
        assert_eq!(gap(true, 100), None);
        assert_eq!(
            gap(true, 101),
            Some(Gap::BeforeStream(Some(at(99)), Some(at(101))))
        );
        for (oldest, end, has_gap) in [(101, 101, false), (102, 102, true), (101, 150, true)] {
            let mut transactional = split(true, Some(0..100), Some(oldest));
            let log = transactional.log.as_mut().unwrap();
            (log.has_markers, log.end) = (true, Some(at(end)));
            assert_eq!(transactional.gap(true).is_some(), has_gap);
        }
        assert_eq!(gap(false, 99), None);
        assert!(gap(false, 100).is_some());
    }

    #[test]
    fn a_split_that_one_table_lacks_needs_other_evidence() {
        assert_eq!(split(true, None, Some(0)).gap(false), None);
        assert_eq!(
            split(true, None, Some(1)).gap(true),
            Some(Gap::BeforeStream(None, Some(at(1))))
        );
        assert_eq!(split(false, Some(0..9), None).gap(true), None);
        assert!(split(false, Some(0..9), None).gap(false).is_some());
    }

    #[test]
    fn missing_offsets_are_markers_a_gap_or_left_to_the_stream() {
        let look = |next, positions: &[i128]| {
            let split = with(split(true, Some(0..100), Some(60)), Some(next), |log| {
                log.has_markers = true
            });
            let positions = Vec::from_iter(positions.iter().copied().map(at));
            (
                split.hole_before(positions[0]),
                split.consecutive(&positions),
            )
        };
        assert_eq!(look(0, &[0, 0, 2, 11, 21, 22]), (None, 4));
        assert_eq!(look(12, &[21, 22]), (Some(Gap::Within(at(12)..at(21))), 2));
        assert_eq!(look(50, &[70]), (Some(Gap::Within(at(50)..at(60))), 0));
        assert_eq!(look(59, &[61]), (None, 0));
        assert_eq!(look(59, &[59, 60, 62]), (None, 2));
        assert_eq!(look(61, &[62]), (None, 0));
        let plain = with(split(true, Some(0..100), Some(60)), Some(5), |_| {});
        assert_eq!(plain.hole_before(at(6)), Some(Gap::Within(at(5)..at(6))));
    }
}
