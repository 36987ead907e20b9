//! Copies objects between a directory and the bucket `weir` of the S3 server.

use std::path::Path;
use std::process::Command;

use weir_tests::said::said;
use weir_tests::services::Service;

use crate::compatibility::release::files;

/// `resource` is a key or a query.
fn curl(s3: &Service, resource: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["-fsS", "--noproxy", "*", "--user", "weirtest:weirtest123"])
        .args(["--aws-sigv4", "aws:amz:us-east-1:s3"])
        .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
        .arg(format!("{}/weir{resource}", s3.endpoint()));
    curl
}

fn object(s3: &Service, key: &str) -> Command {
    // Older versions of curl sign the path without encoding it.
    curl(s3, &format!("/{}", key.replace('=', "%3D")))
}

/// Stores each file under the prefix and its relative path.
pub fn upload(s3: &Service, directory: &Path, prefix: &str) {
    for file in files(directory) {
        let relative = file.strip_prefix(directory).unwrap();
        let key = format!("{prefix}/{}", relative.display());
        said(object(s3, &key).arg("-T").arg(&file)).fine();
    }
}

/// Stores a file as the only part of an upload that stays pending. Returns the upload's ID.
pub fn begin_upload(s3: &Service, key: &str, file: &Path) -> String {
    let created = said(curl(s3, &format!("/{key}?uploads=")).args(["-X", "POST"]));
    let (_, rest) = created.fine().split_once("<UploadId>").unwrap();
    let (id, _) = rest.split_once('<').unwrap();
    let mut part = curl(s3, &format!("/{key}?partNumber=1&uploadId={id}"));
    said(part.arg("-T").arg(file)).fine();
    id.to_owned()
}

/// The reverse of [`upload`].
pub fn download(s3: &Service, prefix: &str, directory: &Path) {
    let listing = said(&mut curl(s3, "?list-type=2"));
    for entry in listing.fine().split("<Key>").skip(1) {
        let (key, _) = entry.split_once("</Key>").unwrap();
        if let Ok(relative) = Path::new(key).strip_prefix(prefix) {
            let file = directory.join(relative);
            said(object(s3, key).args(["--create-dirs", "-o"]).arg(file)).fine();
        }
    }
}
