//! Reads entries of an untrusted zip file within a fixed budget.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};

use zip::ZipArchive;

use crate::error::PackageError;

/// The limit for an entry that is read into memory.
const MAX_ENTRY_BYTES: u64 = 4 << 20;
/// The limit for all that one inspection decompresses.
const BUDGET_BYTES: u64 = 1 << 30;

pub struct Archive<R> {
    name: String,
    zip: ZipArchive<R>,
    budget: u64,
}

impl<R: Read + Seek> Archive<R> {
    pub fn new(name: &str, content: R) -> Result<Self, PackageError> {
        let zip = ZipArchive::new(content).map_err(|error| invalid(name, error))?;
        Ok(Archive {
            name: name.to_owned(),
            zip,
            budget: BUDGET_BYTES,
        })
    }

    /// The matching names, in the archive's order.
    pub fn names(&self, matches: impl Fn(&str) -> bool) -> Vec<String> {
        self.zip
            .file_names()
            .flatten()
            .filter(|name| matches(name))
            .map(String::from)
            .collect()
    }

    /// An entry's content, or `None` if it is absent or too large.
    pub fn bytes(&mut self, entry: &str) -> Result<Option<Vec<u8>>, PackageError> {
        let mut content = Vec::new();
        Ok(self
            .copy(entry, MAX_ENTRY_BYTES, &mut content)?
            .then_some(content))
    }

    pub fn text(&mut self, entry: &str) -> Result<Option<String>, PackageError> {
        Ok(self
            .bytes(entry)?
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Inspects a jar inside this archive. `None` if that is too large or not a valid jar.
    pub fn with_nested<T>(
        &mut self,
        entry: &str,
        inspect: impl FnOnce(&mut Archive<BufReader<File>>) -> Result<Option<T>, PackageError>,
    ) -> Result<Option<T>, PackageError> {
        let unreadable = |error| PackageError::Read {
            name: self.name.clone(),
            reason: format!("no temporary file: {error}"),
        };
        let mut file = tempfile::tempfile().map_err(unreadable)?;
        if !self.copy(entry, BUDGET_BYTES, &mut file)? {
            return Ok(None);
        }
        let Ok(mut nested) = Archive::new(entry, BufReader::new(file)) else {
            return Ok(None);
        };
        nested.budget = self.budget;
        let found = inspect(&mut nested);
        self.budget = nested.budget;
        Ok(found.ok().flatten())
    }

    /// Returns whether the entry exists and fits.
    fn copy(
        &mut self,
        entry: &str,
        limit: u64,
        output: &mut impl Write,
    ) -> Result<bool, PackageError> {
        let Some(index) = self.zip.index_for_name(entry) else {
            return Ok(false);
        };
        let file = self
            .zip
            .by_index(index)
            .map_err(|error| invalid(&self.name, error))?;
        let size = file.size();
        if size > limit.min(self.budget) {
            return Ok(false);
        }
        self.budget -= size;
        // One more byte reaches the end of the entry, where its CRC is checked.
        let copied = io::copy(&mut file.take(size + 1), output)
            .map_err(|error| invalid(&self.name, error))?;
        Ok(copied == size)
    }
}

pub fn invalid(name: &str, error: impl ToString) -> PackageError {
    PackageError::Invalid {
        name: name.to_owned(),
        reason: error.to_string(),
    }
}
