//! The types by which settings are declared and read.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;
use std::time::Duration;

use super::kind::Kind;
use crate::impact::Impact;
use crate::units::{parse_bytes, parse_duration_ms};

/// Everything about a setting but its Rust type.
#[derive(Debug, Clone, Copy)]
pub struct Declaration {
    pub key: &'static str,
    /// Its keys in earlier versions of Flink.
    pub older_keys: &'static [&'static str],
    pub kind: Kind,
    pub default: DefaultValue,
    pub impact: Impact,
    /// In Markdown, as the reference prints it.
    pub description: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultValue {
    Unset,
    /// As a user would set it.
    Value(&'static str),
    /// The code that reads the setting chooses it. The text says how.
    Derived(&'static str),
}

impl Declaration {
    /// The text under its key, or else under an older one.
    pub fn text<'a>(&self, options: &'a BTreeMap<String, String>) -> Option<&'a str> {
        let mut keys = std::iter::once(&self.key).chain(self.older_keys);
        keys.find_map(|key| options.get(*key)).map(String::as_str)
    }
}

/// A setting with values of type `T`, which is an `Option` unless the default is a fixed value. It displays as its key.
#[derive(Debug)]
pub struct Setting<T> {
    pub key: &'static str,
    pub(super) declaration: &'static Declaration,
    pub(super) value: PhantomData<fn() -> T>,
}

impl<T: Value> Setting<T> {
    /// Its value or its default. Values are validated when they are set, but the plans of earlier releases
    /// can have invalid ones, which count as not set.
    pub fn get(&self, options: &BTreeMap<String, String>) -> T {
        let set = self.text(options).and_then(|text| T::parse(text.trim()));
        let default = || match self.default {
            DefaultValue::Value(text) => T::parse(text),
            DefaultValue::Unset | DefaultValue::Derived(_) => T::UNSET,
        };
        set.or_else(default)
            .unwrap_or_else(|| unreachable!("the default of '{self}' does not have its type"))
    }

    /// Like [`Self::get`], for a limit that must not fall back to its default. A client can submit a graph with any options.
    pub fn try_get(&self, options: &BTreeMap<String, String>) -> Result<T, InvalidValue> {
        match self.text(options) {
            Some(text) => T::parse(text.trim()).ok_or_else(|| InvalidValue {
                key: self.key,
                text: text.to_owned(),
            }),
            None => Ok(self.get(options)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("invalid '{key}': '{text}'")]
pub struct InvalidValue {
    key: &'static str,
    text: String,
}

impl<T> Deref for Setting<T> {
    type Target = Declaration;

    fn deref(&self) -> &Declaration {
        self.declaration
    }
}

impl<T> fmt::Display for Setting<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.key)
    }
}

/// The Rust type of a setting.
pub trait Value: Sized {
    /// The value of a setting that is not set and has no fixed default.
    const UNSET: Option<Self> = None;

    fn parse(text: &str) -> Option<Self>;
}

impl<T: Value> Value for Option<T> {
    const UNSET: Option<Self> = Some(None);

    fn parse(text: &str) -> Option<Self> {
        T::parse(text).map(Some)
    }
}

impl Value for bool {
    fn parse(text: &str) -> Option<Self> {
        text.to_ascii_lowercase().parse().ok()
    }
}

impl Value for u32 {
    fn parse(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

/// A number of bytes.
impl Value for u64 {
    fn parse(text: &str) -> Option<Self> {
        parse_bytes(text).ok()
    }
}

impl Value for f64 {
    fn parse(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl Value for Duration {
    fn parse(text: &str) -> Option<Self> {
        parse_duration_ms(text).ok().map(Self::from_millis)
    }
}

impl Value for String {
    fn parse(text: &str) -> Option<Self> {
        Some(text.to_owned())
    }
}

/// Declares one constant for each setting, and `DECLARATIONS` with all of them.
macro_rules! settings {
    ($($name:ident: $type:ty = $key:literal {
        $(older: [$($older:literal),*],)?
        kind: $kind:expr,
        default: $default:expr,
        impact: $impact:expr,
        description: $description:literal,
    })*) => {
        $(
            #[doc = concat!("`", $key, "`")]
            pub const $name: $crate::settings::Setting<$type> = $crate::settings::Setting {
                key: $key,
                declaration: &$crate::settings::Declaration {
                    key: $key,
                    older_keys: &[$($($older),*)?],
                    kind: $kind,
                    default: $default,
                    impact: $impact,
                    description: $description,
                },
                value: std::marker::PhantomData,
            };
        )*

        pub(super) const DECLARATIONS: &[&$crate::settings::Declaration] = &[$($name.declaration),*];

        #[test]
        fn every_default_is_valid_and_has_the_type_of_its_setting() {
            $(
                let _: $type = $name.get(&std::collections::BTreeMap::new());
                if let $crate::settings::DefaultValue::Value(text) = $name.default {
                    assert!($name.kind.check(text).is_ok(), $key);
                }
            )*
        }
    };
}
pub(super) use settings;
