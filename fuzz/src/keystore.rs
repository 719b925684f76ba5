//! Fuzzes keystores in PEM, PKCS#12 and JKS, and the subjects of their certificates.

use quipu_credentials::keystore::contents::Passwords;
use quipu_credentials::keystore::read;
use quipu_credentials::subject::Subject;

/// The password of the stores and keys in the seeds.
pub const PASSWORD: &str = "seed-secret";

/// Few iterations leave the time to the parsers.
const MAX_ITERATIONS: u32 = 64;

/// Runs one input, which is the file.
pub fn run(data: &[u8]) {
    // JKS checks the whole file by its store's password. Without that, changed files reach the
    // keys.
    for store in [Some(PASSWORD), None] {
        let passwords = Passwords {
            setting: "a.password",
            store,
            key: Some(PASSWORD),
            max_iterations: MAX_ITERATIONS,
        };
        let keystore = read(data, passwords);
        let truststore = read(data, Passwords { key: None, ..passwords });

        for why in [&keystore, &truststore].into_iter().filter_map(|store| store.as_ref().err()) {
            let why = why.to_string();
            assert!(!why.is_empty() && !why.contains(PASSWORD), "{why}");
        }

        if let Ok(keystore) = &keystore {
            let truststore = truststore.as_ref().expect("a keystore is also a truststore");
            assert_eq!(keystore.trusted, truststore.trusted);
        }
        if let Ok(truststore) = &truststore {
            assert!(truststore.keys.is_empty(), "a truststore has given out a key");
            assert!(
                truststore.trusted.iter().all(|trusted| truststore.certificates.contains(trusted))
            );

            truststore.certificates.iter().for_each(|certificate| check_subject(certificate));
        }
    }
}

fn check_subject(certificate: &[u8]) {
    let Ok(subject) = Subject::of(certificate) else { return };

    assert!(!subject.spelling().contains('\0') && !subject.former_spelling().contains('\0'));
}
