//! Decides which files the replay of a backfill reads, and how far. No I/O.

#[cfg(test)]
mod tests;

use std::collections::HashSet;

use weir_connectors_support::missing_input::MissingInput;
use weir_dataflow::Result;
use weir_proto::v1;
use weir_snapshot::Listed;

use super::positions::{Position, Positions};

/// One round of a replay, for the files of one subtask.
pub(super) struct Replay {
    /// `None`: the files that exist now.
    pub limit: Option<Positions>,
    not_before_ms: Option<i64>,
    missing_input: MissingInput,
}

/// What happens to an unfinished file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    ReadTo(Position),
    SkipTo(Position),
    /// The file is beyond the limit.
    Leave,
}

impl Step {
    pub(super) fn leaves_rest(self) -> bool {
        match self {
            Self::ReadTo(limit) | Self::SkipTo(limit) => matches!(limit, Position::At(_)),
            Self::Leave => true,
        }
    }
}

impl Replay {
    pub(super) fn read(
        replay: &v1::SourceReplay,
        is_monitored: bool,
        owns: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let limit = replay.limit.as_ref();
        Ok(Self {
            limit: limit
                .map(|limit| Positions::decode(&limit.items, owns))
                .transpose()?,
            // The files of a bounded table are its content, however old they are.
            not_before_ms: replay.not_before_ms.filter(|_| is_monitored),
            missing_input: MissingInput::of(replay),
        })
    }

    /// `offset` is where reading would continue.
    pub(super) fn step(&self, file: &Listed, offset: u64) -> Step {
        let limit = match &self.limit {
            Some(limit) => limit.files.get(&file.path).copied(),
            None => Some(Position::Finished(None)),
        };
        let is_too_old = offset == 0 && self.not_before_ms.is_some_and(|ms| file.modified_ms < ms);
        match limit {
            None => Step::Leave,
            Some(limit) if is_too_old || is_reached(limit, offset) => Step::SkipTo(limit),
            Some(limit) => Step::ReadTo(limit),
        }
    }

    /// The files that have unread records before the limit and are not listed, with their limits.
    pub(super) fn gone(&self, listed: &[Listed], read: &Positions) -> Vec<(String, Position)> {
        let listed: HashSet<&String> = listed.iter().map(|file| &file.path).collect();
        let limits = self.limit.iter().flat_map(|limit| &limit.files);
        let gone = limits.filter(|(path, limit)| {
            !listed.contains(path)
                && read
                    .next_offset(path)
                    .is_some_and(|offset| !is_reached(**limit, offset))
        });
        gone.map(|(path, limit)| (path.clone(), *limit)).collect()
    }

    /// Reports that a file lacks records.
    pub(super) fn report(&self, url: &str, cause: &str) -> Result<()> {
        self.missing_input.report(format!(
            "filesystem: cannot replay all of file {url}: {cause}"
        ))
    }
}

fn is_reached(limit: Position, offset: u64) -> bool {
    limit.offset().is_some_and(|end| end <= offset)
}
