//! The main section of a jar's manifest.

use std::io::{Read, Seek};

use super::archive::Archive;
use crate::error::PackageError;

pub struct Manifest {
    /// With continuation lines joined.
    text: String,
}

impl Manifest {
    pub fn of(archive: &mut Archive<impl Read + Seek>) -> Result<Manifest, PackageError> {
        let text = archive.text("META-INF/MANIFEST.MF")?.unwrap_or_default();
        Ok(Manifest {
            text: text
                .replace("\r\n", "\n")
                .replace('\r', "\n")
                .replace("\n ", ""),
        })
    }

    pub fn attribute(&self, name: &str) -> Option<&str> {
        let main_section = self.text.lines().take_while(|line| !line.is_empty());
        let mut attributes = main_section.filter_map(|line| line.split_once(':'));
        let (_, value) = attributes.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }

    /// In the order that Flink looks for it.
    pub fn main_class(&self) -> Option<&str> {
        self.attribute("program-class")
            .or_else(|| self.attribute("Main-Class"))
    }
}
