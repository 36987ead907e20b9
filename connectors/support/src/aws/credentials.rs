//! Where credentials come from: Flink's `aws.credentials.*`.

use std::path::PathBuf;

use aws_config::SdkConfig;
use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::sts::AssumeRoleProvider;
use aws_config::web_identity_token::{StaticConfiguration, WebIdentityTokenCredentialsProvider};
use aws_credential_types::Credentials as Keys;
use aws_credential_types::provider::SharedCredentialsProvider;
use weir_common::config::Secret;
use weir_connectors_api::OptionReader;
use weir_dataflow::{Error, Result};
use weir_snapshot::S3Credentials;

use super::endpoint::with_endpoint;

const PROVIDERS: &[&str] = &[
    "AUTO",
    "BASIC",
    "ENV_VAR",
    "PROFILE",
    "ASSUME_ROLE",
    "WEB_IDENTITY_TOKEN",
    "SYS_PROP",
    "CUSTOM",
];
pub(super) const SESSION: &str = "weir";

/// What gives the credentials.
#[derive(Debug, Clone)]
pub enum Credentials {
    /// The SDK's default chain: environment, web identity, profile, container, machine.
    Auto,
    Basic {
        access_key_id: String,
        secret_key: Secret,
        session_token: Option<Secret>,
    },
    Environment,
    Profile {
        path: Option<PathBuf>,
        name: Option<String>,
    },
    Role {
        arn: String,
        session_name: String,
        external_id: Option<String>,
        sts_endpoint: Option<String>,
        /// Whose credentials assume the role.
        base: Box<Credentials>,
    },
    /// What is not set is read from the environment, as EKS sets it.
    WebIdentity {
        role_arn: Option<String>,
        session_name: Option<String>,
        token_file: Option<PathBuf>,
    },
}

impl Credentials {
    /// `provider_key`: the option that names the provider; `prefix`: what its details' keys begin with.
    pub(super) fn read(
        reader: &OptionReader<'_>,
        provider_key: &str,
        prefix: &str,
    ) -> Result<Self> {
        let text = |key: &str| reader.text(&format!("{prefix}.{key}"));
        let required = |key: &str| reader.required(&format!("{prefix}.{key}"));
        let (access_key_id, secret_key) = (text("basic.accesskeyid"), text("basic.secretkey"));
        let path = text("profile.path").map(PathBuf::from);
        let name = text("profile.name").map(str::to_owned);
        let session_name = text("role.sessionName");
        let role_arn = text("role.arn").map(str::to_owned);
        let external_id = text("role.externalId").map(str::to_owned);
        let sts_endpoint = text("role.stsEndpoint").map(str::to_owned);
        let token_file = text("webIdentityToken.file").map(PathBuf::from);
        text("role.provider");
        let provider = reader.choice(provider_key, PROVIDERS)?;
        // As in Flink: keys alone mean that they are to be used.
        let provider = match provider {
            None if access_key_id.is_some() && secret_key.is_some() => "BASIC",
            None => "AUTO",
            Some(provider) => provider,
        };
        Ok(match provider {
            "BASIC" => Self::Basic {
                access_key_id: required("basic.accesskeyid")?.to_owned(),
                secret_key: Secret(required("basic.secretkey")?.to_owned()),
                session_token: None,
            },
            "ENV_VAR" => Self::Environment,
            "PROFILE" => Self::Profile { path, name },
            "ASSUME_ROLE" => {
                let nested = format!("{prefix}.role.provider");
                Self::Role {
                    arn: required("role.arn")?.to_owned(),
                    session_name: session_name.unwrap_or(SESSION).to_owned(),
                    external_id,
                    sts_endpoint,
                    base: Box::new(Self::read(reader, &nested, &nested)?),
                }
            }
            "WEB_IDENTITY_TOKEN" => Self::WebIdentity {
                role_arn,
                session_name: session_name.map(str::to_owned),
                token_file,
            },
            "SYS_PROP" | "CUSTOM" => {
                return Err(Error::Config(format!(
                    "'{provider_key}' = '{provider}' is not supported because Java classes cannot \
                     be loaded; use 'ENV_VAR', 'PROFILE', 'ASSUME_ROLE', 'WEB_IDENTITY_TOKEN' or \
                     'AUTO'"
                )));
            }
            _ => Self::Auto,
        })
    }

    /// The credentials of a role that these assume.
    pub fn assume(self, arn: &str, session_name: Option<&str>, external_id: Option<&str>) -> Self {
        Self::Role {
            arn: arn.to_owned(),
            session_name: session_name.unwrap_or(SESSION).to_owned(),
            external_id: external_id.map(str::to_owned),
            sts_endpoint: None,
            base: Box::new(self),
        }
    }

    /// `None`: the S3 credentials of the process. `description` names the source in errors.
    pub fn for_s3(self, description: &str) -> Option<S3Credentials> {
        match self {
            Self::Auto => None,
            own => Some(S3Credentials::new(description, move |config| {
                let own = own.clone();
                async move { own.provider(&config).await }
            })),
        }
    }

    /// `None`: the default chain. `config` has region, HTTP client and time-outs, and no endpoint.
    pub async fn provider(&self, config: &SdkConfig) -> Option<SharedCredentialsProvider> {
        let of_providers = || {
            let base = ProviderConfig::without_region()
                .with_region(config.region().cloned())
                .with_use_fips(config.use_fips())
                .with_use_dual_stack(config.use_dual_stack());
            match config.http_client() {
                Some(client) => base.with_http_client(client),
                None => base,
            }
        };
        Some(match self {
            Self::Auto => return None,
            Self::Basic {
                access_key_id,
                secret_key,
                session_token,
            } => SharedCredentialsProvider::new(Keys::new(
                access_key_id,
                &secret_key.0,
                session_token.as_ref().map(|token| token.0.clone()),
                None,
                "aws.credentials.basic",
            )),
            Self::Environment => {
                SharedCredentialsProvider::new(EnvironmentVariableCredentialsProvider::new())
            }
            Self::Profile { path, name } => {
                let mut builder =
                    ProfileFileCredentialsProvider::builder().configure(&of_providers());
                if let Some(name) = name {
                    builder = builder.profile_name(name);
                }
                super::profile::provider(builder, path.as_deref(), name.as_deref()).await
            }
            Self::Role {
                arn,
                session_name,
                external_id,
                sts_endpoint,
                base,
            } => {
                let base = Box::pin(base.provider(config)).await;
                let mut sts = with_endpoint(config.clone(), sts_endpoint.as_deref()).into_builder();
                if let Some(base) = base {
                    sts.set_credentials_provider(Some(base));
                }
                let mut builder = AssumeRoleProvider::builder(arn)
                    .session_name(session_name)
                    .configure(&sts.build());
                if let Some(id) = external_id {
                    builder = builder.external_id(id);
                }
                SharedCredentialsProvider::new(builder.build().await)
            }
            Self::WebIdentity {
                role_arn,
                session_name,
                token_file,
            } => {
                let variable = |name| std::env::var(name).ok();
                let role_arn = role_arn.clone().or_else(|| variable("AWS_ROLE_ARN"));
                let session_name = (session_name.clone())
                    .or_else(|| variable("AWS_ROLE_SESSION_NAME"))
                    .unwrap_or_else(|| SESSION.to_owned());
                let token_file = (token_file.clone())
                    .or_else(|| variable("AWS_WEB_IDENTITY_TOKEN_FILE").map(PathBuf::from));
                let mut builder =
                    WebIdentityTokenCredentialsProvider::builder().configure(&of_providers());
                // Otherwise the provider fails, and names a variable that is missing.
                if let (Some(role_arn), Some(web_identity_token_file)) = (role_arn, token_file) {
                    builder = builder.static_configuration(StaticConfiguration {
                        web_identity_token_file,
                        role_arn,
                        session_name,
                    });
                }
                SharedCredentialsProvider::new(builder.build())
            }
        })
    }
}
