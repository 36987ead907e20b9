//! `CurrentApplicationVersionId`, `ConditionalToken` and the statuses in which an operation is allowed.
//!
//! The job manager checks them, atomically with the change.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use weir_proto::v1;

use super::constraint::{Text, VersionId};
use super::error::{Error, Exception};

pub type ConditionalToken = Text<1, 512>;

pub fn in_status(statuses: &[v1::ApplicationStatus]) -> v1::Precondition {
    v1::Precondition {
        statuses: statuses.iter().map(|it| i32::from(*it)).collect(),
        ..Default::default()
    }
}

/// The statuses that allow a change of the configuration.
pub fn idle() -> v1::Precondition {
    in_status(&[v1::ApplicationStatus::Ready, v1::ApplicationStatus::Running])
}

/// Unlike the version ID, it also tells an application from an earlier one of the same name.
pub fn token(created_ms: i64, version: u64) -> String {
    URL_SAFE_NO_PAD.encode(format!("{created_ms}:{version}"))
}

pub fn for_update(
    version: Option<VersionId>,
    token: Option<&ConditionalToken>,
) -> Result<v1::Precondition, Error> {
    let version = version.map(|it| it.0);
    let (created_ms, version) = match (token.map(|it| read_token(&it.0)), version) {
        (None, Some(version)) => (0, version),
        (Some(Some((created_ms, of_token))), _) if version.is_none_or(|it| it == of_token) => {
            (created_ms, of_token)
        }
        (Some(_), _) => {
            return Err(Exception::ConcurrentModification.with(
                "ConditionalToken: it is not the token of the current version; get that with \
                 DescribeApplication",
            ));
        }
        (None, None) => {
            return Err(Error::invalid(
                "set CurrentApplicationVersionId or ConditionalToken; DescribeApplication returns both",
            ));
        }
    };
    Ok(v1::Precondition {
        version,
        created_ms,
        ..idle()
    })
}

fn read_token(token: &str) -> Option<(i64, u64)> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(token).ok()?).ok()?;
    let (created_ms, version) = text.split_once(':')?;
    // Zero would turn the check off.
    Some((created_ms.parse().ok()?, version.parse().ok()?)).filter(|it| it.0 != 0 && it.1 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::msf::constraint::Bounded;

    #[test]
    fn an_update_needs_a_version_or_a_token_that_agrees_with_it() {
        let check = |version: Option<u64>, token: Option<String>| {
            let checked = for_update(version.map(Bounded), token.map(Text).as_ref());
            checked
                .map(|it| (it.created_ms, it.version))
                .map_err(|it| it.exception)
        };
        assert_eq!(check(Some(3), None), Ok((0, 3)));
        assert_eq!(check(None, Some(token(7, 3))), Ok((7, 3)));
        assert_eq!(check(Some(3), Some(token(7, 3))), Ok((7, 3)));
        assert_eq!(check(None, None), Err(Exception::InvalidArgument));
        for stale in [token(7, 2), token(0, 3), "abc".to_owned()] {
            assert_eq!(
                check(Some(3), Some(stale)),
                Err(Exception::ConcurrentModification)
            );
        }
    }
}
