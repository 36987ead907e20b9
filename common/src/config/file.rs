//! The configuration file as a source of values. Figment's own file provider reads only UTF-8 without a byte order mark.

use std::path::Path;

use figment::value::{Dict, Map};
use figment::{Metadata, Profile, Provider};

pub(super) struct YamlFile<'a>(pub &'a Path);

impl Provider for YamlFile<'_> {
    fn metadata(&self) -> Metadata {
        Metadata::from("YAML file", self.0)
    }

    fn data(&self) -> figment::Result<Map<Profile, Dict>> {
        let text = crate::text::read(self.0).map_err(|error| error.to_string())?;
        let values: Option<Dict> =
            crate::yaml::from_str(&text).map_err(|error| error.to_string())?;
        Ok(Profile::Default.collect(values.unwrap_or_default()))
    }
}
