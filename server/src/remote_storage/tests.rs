//! Directories as stores, and the settings and errors of S3.

use bytes::Bytes;

use super::*;

fn open(pairs: &[(&str, &str)]) -> Result<Bucket, String> {
    let mut settings = Settings::new();
    pairs.iter().for_each(|(name, value)| settings.set(name, value).unwrap());

    Bucket::open(&settings, Use::Broker).map(Option::unwrap).map_err(|why| why.to_string())
}

fn in_directory() -> (Bucket, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}/odd näme%20", directory.path().display());

    (open(&[(REMOTE_URL, &url)]).unwrap(), directory)
}

#[test]
fn directory_lists_keys_in_pages_and_in_order() {
    let (bucket, _directory) = in_directory();
    let keys = ["a/b-1", "a/b/1/x", "a/b/10/x", "a/b/2/x", "a/b/2/y", "a/c"];
    for key in keys.iter().rev().chain(&["ab"]) {
        bucket.put(key, &[Bytes::from_static(b"1")]).unwrap();
    }

    assert_eq!(bucket.list("a", None, 4).unwrap(), keys[..4]);
    assert_eq!(bucket.list("a", Some(keys[3]), 4).unwrap(), keys[4..]);
    assert_eq!(bucket.list("none", None, 4), Ok(Vec::new()));
}

#[test]
fn directory_tells_missing_from_short_objects() {
    let (bucket, _directory) = in_directory();
    assert_eq!(bucket.put_if_absent("k", Bytes::from_static(b"abc")), Ok(true));
    assert_eq!(bucket.put_if_absent("k", Bytes::from_static(b"xyz")), Ok(false));

    assert_eq!(bucket.get("k", Some(1..9)).unwrap(), "bc");
    assert!(matches!(bucket.get("k", Some(5..9)), Err(RemoteError::Damaged { .. })));

    assert_eq!(bucket.delete(&["k".into(), "k".into()]), Ok(()));
    assert_eq!(bucket.get("k", None), Err(RemoteError::Missing("k".into())));
}

#[test]
fn only_a_broker_removes_abandoned_files() {
    let directory = tempfile::tempdir().unwrap();
    let abandoned = directory.path().join("a/k#1");
    std::fs::create_dir(directory.path().join("a")).unwrap();
    std::fs::File::create(&abandoned).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();

    for tidies in [false, true] {
        assert_eq!(Listing { root: directory.path(), tidies }.list("a", None, 9), Ok(Vec::new()));
        assert_eq!(abandoned.exists(), !tidies);
    }
}

#[test]
fn wrong_urls_are_refused_without_showing_them() {
    for url in
        ["bucket", "https://s3.test/bucket", "s3://key:secret@bucket", "file://data", "s3:///a"]
    {
        let refusal = open(&[(REMOTE_URL, url)]).unwrap_err();
        assert!(refusal.contains("s3://bucket/prefix") && !refusal.contains("secret"), "{refusal}");
    }
}

#[test]
fn missing_bucket_is_no_missing_object() {
    let answer = "404: <Error><Code>NoSuchBucket</Code><Message>No such bucket.</Message></Error>";
    let error = object_store::Error::NotFound { path: "k".into(), source: answer.into() };

    assert_eq!(
        explain("k", &error).to_string(),
        "the store answers NoSuchBucket, No such bucket; create the bucket, or correct its \
         name in the URL"
    );
}
