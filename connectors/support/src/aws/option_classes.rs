//! The impact of each option on a job that continues from state.

use weir_common::impact::Impact;
use weir_connectors_api::OptionClass;

/// Of the `aws.*` options.
pub const OPTION_CLASSES: &[OptionClass] = &[
    // A profile or a role selects the account.
    OptionClass::both(
        Impact::ADDRESS,
        &[
            "aws.credentials.profile.name",
            "aws.credentials.role.arn",
            "aws.endpoint",
            "aws.region",
        ],
    ),
    OptionClass::operational(&[
        "aws.credentials.*",
        "aws.http-client.*",
        "aws.http.protocol.version",
        "aws.trust.all.certificates",
    ]),
];
