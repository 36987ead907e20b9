//! `ApplicationCodeConfiguration`.

use serde_json::{Value, json};
use weir_proto::v1;
use weir_proto::v1::program::Kind;

use super::{Definition, non_empty};
use crate::msf::arn::{s3_url, split_s3_url};
use crate::msf::constraint::Arn;
use crate::msf::error::Error;
use crate::msf::model::{CodeConfiguration, ContentType, S3Location};

/// The property group whose key `python` makes an archive a PyFlink program.
const RUN_OPTIONS: &str = "kinesis.analytics.flink.run.options";

/// Where the code of the next version comes from.
#[derive(Debug, Clone)]
pub enum Code {
    Unchanged,
    Inline(Vec<u8>),
    /// At `spec.code`.
    InS3,
}

impl Definition {
    /// Whether the code is SQL that the version has, or that the request brings.
    pub fn is_script(&self) -> bool {
        self.code_kind() == Kind::Sql
    }

    /// Whether the version's description includes `TextContent`.
    pub fn has_text(&self) -> bool {
        self.stored_kind() == Some(Kind::Sql) && split_s3_url(&self.spec.code).is_none()
    }

    fn stored_kind(&self) -> Option<Kind> {
        let by_name = || kind_by_name(&self.base.spec.as_ref()?.code).or(Some(Kind::Sql));
        match &self.base.code {
            Some(code) => Some(code.kind()),
            None if self.base.code_sha256.is_empty() => None,
            // The version is older than that field.
            None => by_name(),
        }
    }

    fn content_type(&self) -> Option<ContentType> {
        match (&self.code, self.stored_kind()) {
            (Code::Unchanged, Some(Kind::Sql)) => Some(ContentType::Plaintext),
            (Code::Unchanged, Some(_)) => Some(ContentType::Zipfile),
            _ => self.stored.content_type,
        }
    }

    pub(super) fn code_kind(&self) -> Kind {
        match self.content_type() {
            None => Kind::Unspecified,
            Some(ContentType::Plaintext) => Kind::Sql,
            Some(ContentType::Zipfile) if names_python(&self.spec) => Kind::Python,
            Some(ContentType::Zipfile) => {
                // Outside this API, a PyFlink program needs no property.
                let was_python = self.stored_kind() == Some(Kind::Python)
                    && !self.base.spec.as_ref().is_some_and(names_python);
                match was_python && kind_by_name(&self.spec.code) != Some(Kind::Jar) {
                    true => Kind::Python,
                    false => Kind::Jar,
                }
            }
        }
    }

    pub(super) fn set_code(&mut self, given: CodeConfiguration) -> Result<(), Error> {
        let current = self.content_type();
        let Some(content_type) = given.code_content_type.or(current) else {
            return Err(invalid("CodeContentType is required"));
        };
        let content = given.code_content.unwrap_or_default();
        let text = content
            .text_content
            .map(|it| it.0.into_bytes())
            .filter(|it| !it.is_empty());
        let zip = content
            .zip_file_content
            .map(|it| it.0)
            .filter(|it| !it.is_empty());
        match (content_type, text, zip, content.s3_content_location) {
            (ContentType::Plaintext, Some(content), None, None)
            | (ContentType::Zipfile, None, Some(content), None) => self.set_inline(content),
            (_, None, None, Some(location)) => self.set_location(location)?,
            (_, None, None, None)
                if self.stored_kind().is_none() || current == Some(content_type) => {}
            (_, None, None, None) => {
                return Err(invalid("another CodeContentType needs new code content"));
            }
            _ => {
                return Err(invalid(
                    "set one of TextContent (with PLAINTEXT), ZipFileContent (with ZIPFILE) and \
                     S3ContentLocation",
                ));
            }
        }
        self.stored.content_type = Some(content_type);
        if self.code_kind() != Kind::Jar {
            self.spec.main_class.clear();
        }
        Ok(())
    }

    fn set_inline(&mut self, content: Vec<u8>) {
        self.code = Code::Inline(content);
        self.spec.code.clear();
        self.spec.code_version.clear();
        self.stored.bucket_arn = None;
    }

    /// The bucket and the key default to the current ones. The object version does not, because a
    /// client has no other way to return to the latest one.
    fn set_location(&mut self, given: S3Location) -> Result<(), Error> {
        let (bucket, key) = self.location().unzip();
        let key = given.file_key.map(|it| it.0).or(key.map(str::to_owned));
        let Some((bucket, key)) = given.bucket_arn.or(bucket).zip(key) else {
            return Err(invalid("S3ContentLocation needs BucketARN and FileKey"));
        };
        self.code = Code::InS3;
        self.spec.code = s3_url(&bucket, &key)?;
        self.spec.code_version = given.object_version.map(|it| it.0).unwrap_or_default();
        self.stored.bucket_arn = Some(bucket);
        Ok(())
    }

    fn location(&self) -> Option<(Arn, &str)> {
        let (bucket, key) = split_s3_url(&self.spec.code)?;
        let given = self.stored.bucket_arn.clone();
        let given = given.filter(|it| it.0.rsplit(':').next() == Some(bucket));
        Some((
            given.unwrap_or_else(|| Arn(self.arn_prefix.bucket(bucket))),
            key,
        ))
    }

    pub(super) fn describe_code(&self, script: Option<&str>) -> Option<Value> {
        let code = self.base.code.as_ref();
        let content = match (self.location(), script) {
            (Some((bucket, key)), _) => Some(json!({"S3ApplicationCodeLocationDescription": {
                "BucketARN": bucket,
                "FileKey": key,
                "ObjectVersion": non_empty(&self.spec.code_version),
            }})),
            (None, Some(script)) => Some(json!({"TextContent": script})),
            (None, None) => code.map(|code| {
                let size = code.file.as_ref().map(|it| it.size_bytes);
                json!({"CodeMD5": non_empty(&code.md5), "CodeSize": size})
            }),
        };
        Some(json!({"CodeContentType": self.content_type()?, "CodeContentDescription": content}))
    }
}

fn names_python(spec: &v1::ApplicationSpec) -> bool {
    (spec.properties.get(RUN_OPTIONS)).is_some_and(|it| it.values.contains_key("python"))
}

fn kind_by_name(path: &str) -> Option<Kind> {
    match path.rsplit_once('.')?.1.to_ascii_lowercase().as_str() {
        "jar" => Some(Kind::Jar),
        "py" | "zip" => Some(Kind::Python),
        _ => None,
    }
}

fn invalid(message: &str) -> Error {
    Error::invalid(format!("ApplicationCodeConfiguration: {message}"))
}
