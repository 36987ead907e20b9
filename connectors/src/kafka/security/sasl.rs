//! The messages of each mechanism. `exchange` sends one to the broker and gives its answer.

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use weir_dataflow::Result;

use super::Sasl;
use super::scram::Scram;
use crate::kafka::external;

/// Says who the client is.
///
/// # Errors
/// For what the broker refuses, and for a broker that does not know the password itself.
pub fn authenticate(sasl: &Sasl, mut exchange: impl FnMut(&[u8]) -> Result<Vec<u8>>) -> Result<()> {
    match sasl {
        Sasl::Plain { user, password } => {
            exchange(format!("\0{user}\0{password}").as_bytes()).map(drop)
        }
        Sasl::Scram {
            hash,
            user,
            password,
        } => {
            let nonce = BASE64_STANDARD_NO_PAD.encode(rand::random::<[u8; 24]>());
            let scram = Scram::new(*hash, user, password, nonce);
            let no_scram =
                || external("SASL authentication failed: invalid SCRAM response from the broker");
            let challenge = text(exchange(scram.first().as_bytes())?);
            let last = scram.last(&challenge).ok_or_else(no_scram)?;
            let answer = text(exchange(last.message.as_bytes())?);
            match last.is_confirmed(&answer) {
                true => Ok(()),
                false => Err(no_scram()),
            }
        }
        Sasl::Bearer(tokens) => {
            let token = tokens.next()?;
            let answer = exchange(format!("n,,\x01auth=Bearer {token}\x01\x01").as_bytes())?;
            match answer.is_empty() {
                true => Ok(()),
                false => Err(external(format!(
                    "SASL authentication failed: the broker rejected the token: {}",
                    text(answer)
                ))),
            }
        }
    }
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8_lossy(&bytes).into_owned()
}
