//! The messages of each mechanism. `exchange` sends one to the broker and gives its answer.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use weir_dataflow::Error;

use super::Sasl;
use super::scram::Scram;
use crate::external;

/// Logs in.
///
/// # Errors
/// If the broker rejects the credentials, or cannot prove that it knows the SCRAM password.
pub fn authenticate<E: From<Error>>(
    sasl: &Sasl,
    mut exchange: impl FnMut(&[u8]) -> Result<Vec<u8>, E>,
) -> Result<(), E> {
    match sasl {
        Sasl::Plain((user, password)) => {
            exchange(format!("\0{user}\0{password}").as_bytes()).map(drop)
        }
        Sasl::Scram(hash, (user, password)) => {
            let nonce = BASE64_STANDARD_NO_PAD.encode(rand::random::<[u8; 24]>());
            let scram = Scram::new(*hash, user, password, nonce);
            let no_scram =
                || external("SASL authentication failed: invalid SCRAM response from the broker");
            let challenge = text(exchange(scram.first().as_bytes())?);
            let last = scram.last(&challenge).ok_or_else(no_scram)?;
            let answer = text(exchange(last.message.as_bytes())?);
            last.is_confirmed(&answer).ok_or_else(|| no_scram().into())
        }
        Sasl::Bearer(tokens) => {
            // RFC 7628.
            let message = format!("n,,\x01auth=Bearer {}\x01\x01", tokens.next()?.value);
            let answer = exchange(message.as_bytes())?;
            answer.is_empty().ok_or_else(|| {
                E::from(Error::Config(format!(
                    "kafka: SASL authentication failed: the broker rejected the token: {}",
                    text(answer)
                )))
            })
        }
        Sasl::Kerberos(_) => Err(E::from(Error::config(
            "kafka: exactly-once writes do not support the SASL mechanism GSSAPI",
        ))),
    }
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8_lossy(&bytes).into_owned()
}
