//! Decides what becomes of files that have changed or disappeared after the source had begun to read them.

use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_snapshot::Listed;

use super::growth;
use super::missing_files::MissingFiles;
use super::pass::Table;
use super::positions::{FileId, Position, Positions, Progress};
use super::reader::Files;

const IGNORE: &str = "set 'source.changed-files' = 'ignore'";

impl Table {
    /// Reopens the files that have grown. `missing` is of the previous listing. Returns the files whose name a new file has taken.
    ///
    /// # Errors
    /// For a file that was rewritten. A table that is read once has the rows of its finished files, so those only cause a warning.
    pub(super) fn reopen(
        &self,
        files: &Files,
        listed: &[Listed],
        missing: &MissingFiles,
        read: &mut Positions,
    ) -> Result<Vec<FileId>> {
        let (mut replaced, mut warning) = (Vec::new(), None);
        for file in listed {
            let id = FileId::of(&file.path);
            let Some(Progress { position, version }) = read.of(id) else {
                continue;
            };
            let changed = version.filter(|version| !version.describes(file));
            let (Some(version), Some(offset)) = (changed, position.offset()) else {
                continue;
            };
            if offset == 0 || growth::continues(files, file, version)? {
                read.move_to(id, Position::At(offset));
                continue;
            }
            if missing.contains(id) {
                replaced.push(id);
                continue;
            }
            let (table, url) = (&self.name, files.url_of(&file.path));
            let cause = format!("table '{table}': file {url} has changed since it was read");
            let next_step = format!(
                "Rename it to read all of it again, or {IGNORE} to do without the change, as after \
                 a copy. Only local text files of a monitored directory may grow."
            );
            if self.options.monitor_interval.is_some() || matches!(position, Position::At(_)) {
                return Err(Error::Data(format!("{cause}. {next_step}")));
            }
            warning.get_or_insert(v1::ConnectorWarning { cause, next_step });
        }
        self.info.row_problems.warn(&self.info.name, warning);
        Ok(replaced)
    }

    /// Fails if a file is gone of which only a part was read.
    pub(super) fn check_missing(
        &self,
        files: &Files,
        missing: &MissingFiles,
        read: &Positions,
    ) -> Result<()> {
        let has_rest = |id: &FileId| match read.of(*id) {
            Some(Progress {
                position: Position::At(offset),
                version,
            }) => offset > 0 && version.is_some_and(|version| version.size != offset),
            _ => false,
        };
        let Some(id) = missing.iter().find(has_rest) else {
            return Ok(());
        };
        Err(Error::Data(format!(
            "table '{}': file {} no longer exists, but only a part of it was read. Put it back, or \
             {IGNORE} to do without the rest.",
            self.name,
            files.url_of(read.path_of(id).unwrap_or_default())
        )))
    }
}
