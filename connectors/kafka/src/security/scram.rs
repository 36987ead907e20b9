//! A client of SCRAM (RFC 5802) as Kafka has it: no channel binding, names and passwords without normalisation.
//!
//! The library that is here for PostgreSQL knows SHA-256 only.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ring::{digest, hmac, pbkdf2};

/// "n,," in base64: the client's first message has no channel binding, which the last one repeats.
const BINDING: &str = "biws";
/// A server that asks for more wants to keep the client busy; Kafka's own limit.
const ITERATIONS_MAX: u32 = 16_384;

/// The hash under the mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha512,
}

impl Hash {
    fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }
}

/// One authentication.
pub struct Scram<'a> {
    hash: Hash,
    password: &'a str,
    nonce: String,
    first_bare: String,
}

/// The last message, and how the server's answer is checked.
#[derive(Debug)]
pub struct Final {
    pub message: String,
    server_key: hmac::Key,
    signed: String,
}

impl<'a> Scram<'a> {
    /// `nonce`: printable, without commas, and never the same twice.
    pub fn new(hash: Hash, user: &str, password: &'a str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self {
            first_bare: format!("n={user},r={nonce}"),
            hash,
            password,
            nonce,
        }
    }

    /// The first message.
    pub fn first(&self) -> String {
        format!("n,,{}", self.first_bare)
    }

    /// Answers the server's challenge. `None`: it is none.
    pub fn last(&self, challenge: &str) -> Option<Final> {
        let field = |name: &str| {
            let mut fields = challenge.split(',');
            fields.find_map(|field| field.strip_prefix(name))
        };
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64_STANDARD.decode(field("s=")?).ok()?;
        let iterations = field("i=")?.parse::<u32>().ok();
        let iterations = iterations.filter(|count| *count <= ITERATIONS_MAX);
        let algorithm = self.hash.hmac().digest_algorithm();
        let mut salted = vec![0; algorithm.output_len()];
        pbkdf2::derive(
            self.hash.pbkdf2(),
            std::num::NonZeroU32::new(iterations?)?,
            &salt,
            self.password.as_bytes(),
            &mut salted,
        );
        let sign =
            |key: &[u8], text: &[u8]| hmac::sign(&hmac::Key::new(self.hash.hmac(), key), text);
        let client_key = sign(&salted, b"Client Key");
        let stored = digest::digest(algorithm, client_key.as_ref());
        let without_proof = format!("c={BINDING},r={nonce}");
        let signed = format!("{},{challenge},{without_proof}", self.first_bare);
        let signature = sign(stored.as_ref(), signed.as_bytes());
        let both = client_key.as_ref().iter().zip(signature.as_ref());
        let proof: Vec<u8> = both.map(|(key, signature)| key ^ signature).collect();
        let server_key = sign(&salted, b"Server Key");
        Some(Final {
            message: format!("{without_proof},p={}", BASE64_STANDARD.encode(proof)),
            server_key: hmac::Key::new(self.hash.hmac(), server_key.as_ref()),
            signed,
        })
    }
}

impl Final {
    /// Whether the server knows the password, too.
    pub fn is_confirmed(&self, answer: &str) -> bool {
        let signature = answer
            .strip_prefix("v=")
            .map(|text| BASE64_STANDARD.decode(text));
        let Some(Ok(signature)) = signature else {
            return false;
        };
        hmac::verify(&self.server_key, self.signed.as_bytes(), &signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn the_standards_example_is_met() {
        let scram = Scram::new(
            Hash::Sha256,
            "user",
            "pencil",
            "rOprNGfwEbeRWgbNEkqO".into(),
        );
        assert_eq!(scram.first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let last = scram.last(challenge).unwrap();
        assert_eq!(
            last.message,
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        assert!(last.is_confirmed("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!last.is_confirmed("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5="));
        assert!(
            scram
                .last("r=another,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
                .is_none()
        );
    }
}
