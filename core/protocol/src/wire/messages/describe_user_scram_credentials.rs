//! DescribeUserScramCredentials: which users have a password for SASL/SCRAM (KIP-554).

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// The users to describe. Null or an empty list means all users.
    struct DescribeUserScramCredentialsRequest {
        users: Option<Vec<UserName>>, 0.., null 0.., default Some(Vec::new());
    }

    /// Part of [`DescribeUserScramCredentialsRequest`].
    struct UserName {
        name: String, 0..;
    }

    /// The users.
    struct DescribeUserScramCredentialsResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0.., default Some(String::new());
        results: Vec<DescribeUserScramCredentialsResult>, 0..;
    }

    /// Part of [`DescribeUserScramCredentialsResponse`].
    struct DescribeUserScramCredentialsResult {
        user: String, 0..;
        error_code: ErrorCode, 0..;
        error_message: Option<String>, 0.., null 0.., default Some(String::new());
        credential_infos: Vec<CredentialInfo>, 0..;
    }

    /// Part of [`DescribeUserScramCredentialsResponse`].
    struct CredentialInfo {
        mechanism: i8, 0..;
        iterations: i32, 0..;
    }
}
