//! Looks for a table's bucket or directory, without listing or writing files.

use futures::TryFutureExt as _;
use weir_connectors_api::{CheckContext, OptionReader};
use weir_dataflow::{Error, Result};

use crate::external;
use crate::location::Location;
use crate::reader::Files;

pub(super) fn connection(reader: OptionReader<'_>, context: &CheckContext) -> Result<()> {
    let store = Location::read(&reader)?.open(&context.s3, &context.access.local_paths)?;
    if !context.table.is_sink {
        return Files::open(store, context.runtime.clone())?.check_exists();
    }
    // A sink creates its directory, but not its bucket.
    let Some(folder) = store.local_folder() else {
        return context.wait(store.folder_exists().map_err(external));
    };
    match folder.ancestors().find(|path| path.is_file()) {
        Some(file) => Err(Error::Config(format!(
            "{} is a file; set 'path' to a directory",
            file.display()
        ))),
        None => Ok(()),
    }
}
