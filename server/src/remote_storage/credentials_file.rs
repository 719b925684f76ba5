//! A file with the keys of an S3 server, in the format of `~/.aws/credentials`.

use std::path::Path;

use object_store::aws::AwsCredential;

use super::error::StoreError;

/// Reads the keys of the profile in `AWS_PROFILE`, or of the default one.
pub(super) fn read(path: &Path) -> Result<AwsCredential, StoreError> {
    let profile = std::env::var("AWS_PROFILE").unwrap_or("default".into());
    let failed = |why: String| StoreError::CredentialsFile { path: path.to_path_buf(), why };
    let text = std::fs::read_to_string(path).map_err(|why| failed(why.to_string()))?;

    parse(&text, &profile).ok_or_else(|| {
        failed(format!("it needs aws_access_key_id and aws_secret_access_key under [{profile}]"))
    })
}

fn parse(text: &str, profile: &str) -> Option<AwsCredential> {
    let header = format!("[{profile}]");
    let value = |wanted: &str| {
        let lines = text.lines().map(str::trim).skip_while(|line| *line != header).skip(1);
        let pairs =
            lines.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once('='));
        let mut values = pairs.filter(|(name, _)| name.trim().eq_ignore_ascii_case(wanted));

        values.next().map(|(_, value)| value.trim().to_owned()).filter(|value| !value.is_empty())
    };

    Some(AwsCredential {
        key_id: value("aws_access_key_id")?,
        secret_key: value("aws_secret_access_key")?,
        token: value("aws_session_token"),
    })
}

#[test]
fn only_the_keys_of_the_profile_count() {
    let text = "[other]\naws_access_key_id=a\n\n[default]\r\n# aws_access_key_id=b\n aws_access_key_id = c\n\
                aws_secret_access_key = d=\n[last]\naws_session_token=e\n";
    let keys = AwsCredential { key_id: "c".into(), secret_key: "d=".into(), token: None };

    assert_eq!(parse(text, "default"), Some(keys));
    assert_eq!(parse(text, "other"), None);
}
