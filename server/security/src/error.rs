//! The errors of security settings, and of the files that they name.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use std::io;
use std::path::PathBuf;

use quipu_credentials::jaas::JaasError;
use quipu_credentials::keystore::error::KeystoreError;
use quipu_credentials::mapping_rules::MappingError;
use quipu_credentials::subject::UnreadableCertificate;
use x509_parser::time::ASN1Time;

/// The reason why a file with keys or certificates cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("it must be a regular file of at most 256 MiB")]
    NotRegular,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The reason why a file of revocation lists cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RevocationError {
    #[error("it is cut short, or has something else than revocation lists")]
    Malformed,
    #[error("indirect lists are not supported: use the list of each authority")]
    Indirect,
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Pem(#[from] KeystoreError),
}

/// The reason why a keystore has no usable key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("it has no private key")]
    Missing,
    #[error("it has no certificate that belongs to its key")]
    WithoutCertificate,
    #[error("its key must be RSA with 2048 to 4096 bits, EC with P-256 or P-384, or Ed25519")]
    UnsupportedType,
}

/// The reason why a JAAS file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JaasFileError {
    #[error("it has no section {sections}")]
    MissingSection { sections: String },
    #[error("{option} refers to a system property that no -D sets")]
    UnknownProperty { option: String },
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Syntax(#[from] JaasError),
}

/// The reason why security settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    #[error("cannot get random bytes")]
    Random,
    #[error(
        "{name} is no security protocol: there are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL"
    )]
    UnknownProtocol { name: String },
    #[error("{name}={value}: expected a whole number")]
    InvalidNumber { name: String, value: String },
    #[error("{name} names a Java class, which cannot run here: remove the setting")]
    JavaClass { name: String },
    #[error("{name} is not supported for a single listener: {remedy}")]
    ListenerLimit { name: &'static str, remedy: &'static str },
    #[error("{name}={value} needs Java's code, which cannot run here: remove the setting")]
    TlsImplementation { name: &'static str, value: String },
    #[error("-D{name} in {variable} is not supported: remove it")]
    JavaRestriction { name: &'static str, variable: &'static str },
    #[error(
        "-Dcom.sun.net.ssl.checkRevocation in {variable} is not supported: no revocation lists \
         are fetched. Keep them in the file quipu.ssl.crl.location, and remove the option"
    )]
    JavaRevocation { variable: &'static str },
    #[error("{setting}={value} needs Java's code, which cannot run here: use PEM, PKCS12 or JKS")]
    StoreType { setting: String, value: String },
    #[error("{setting}: {cause}")]
    InlineStore { setting: String, cause: KeystoreError },
    #[error("set either {file} or {inline}; give the other one an empty value")]
    FileAndInline { file: String, inline: String },
    #[error("{file} must name a file; PEM text belongs in {inline}")]
    PemAsPath { file: String, inline: String },
    #[error("ssl.keystore.location={path}: {cause}")]
    Key { path: String, cause: KeyError },
    #[error("ssl.keystore.key with ssl.keystore.certificate.chain: {cause}")]
    InlineKey { cause: KeyError },
    #[error("TLS needs a certificate and its key: set ssl.keystore.location")]
    MissingKeystore,
    #[error(
        "no authority is trusted: put its certificate into ssl.truststore.location or \
         ssl.truststore.certificates"
    )]
    NoAuthority,
    #[error("quipu.ssl.crl.location={path}: {cause}")]
    Revocations { path: String, cause: RevocationError },
    #[error(
        "ssl.enabled.protocols and ssl.cipher.suites allow no safe suite of TLSv1.2 or TLSv1.3: \
         remove them"
    )]
    NoCipherSuite,
    #[error("ssl.enabled.protocols and ssl.cipher.suites cannot be used: {cause}")]
    CipherSuites { cause: tokio_rustls::rustls::Error },
    #[error("ssl.client.auth={value}: write required, requested or none")]
    InvalidClientAuth { value: String },
    #[error(
        "a node's certificate must allow the usages serverAuth, clientAuth and digitalSignature"
    )]
    NodeUsages,
    #[error("a node's certificate needs a subject, such as CN=broker: other nodes know it by that")]
    NodeWithoutSubject,
    #[error("cannot start threads: {cause}")]
    Threads { cause: io::Error },
    #[error("Cannot update these configs dynamically: {unused}")]
    UnusedConfig { unused: String },
    #[error("The stores of listener {listener} stay as they are: {cause}")]
    StoresRefused { listener: String, cause: Box<SecurityError> },
    #[error("the new certificate is valid only from {not_before} to {not_after}")]
    SuccessorNotValid { not_before: ASN1Time, not_after: ASN1Time },
    #[error("the new certificate lacks the usage serverAuth")]
    SuccessorUsage,
    #[error(
        "the new certificate has the subject {new_subject:?} instead of {old_subject:?}, which \
         needs ssl.allow.dn.changes"
    )]
    SuccessorSubject { new_subject: String, old_subject: String },
    #[error("the new certificate lacks the name {name}, which needs ssl.allow.san.changes")]
    SuccessorName { name: String },
    #[error(
        "nodes use them between each other, and would refuse this node's certificate ({cause}). \
         Add a new authority to all truststores first, then change the keystores, and remove the \
         old authority last"
    )]
    NoMutualTrust { cause: tokio_rustls::rustls::CertificateError },
    #[error("the JAAS file {path}, which {variable} names: {cause}")]
    JaasFile { path: String, variable: &'static str, cause: JaasFileError },
    #[error("sasl.enabled.mechanisms: {reason}")]
    EnabledMechanism { reason: String },
    #[error("the user {user} of PLAIN has an empty password")]
    EmptyPassword { user: String },
    #[error(
        "PLAIN has no users: name them as user_NAME=\"PASSWORD\" in sasl.jaas.config or the JAAS \
         file"
    )]
    NoPlainUsers,
    #[error("set {expected}, or {allow}=true to accept any")]
    UnverifiedClaim { expected: String, allow: String },
    #[error("OAUTHBEARER accepts only signed tokens: set sasl.oauthbearer.jwks.endpoint.url")]
    MissingJwksUrl,
    #[error("sasl.oauthbearer.jwks.endpoint.url must begin with https://, http:// or file:")]
    InvalidJwksUrl,
    #[error("sasl.oauthbearer.jwks.endpoint.url: {path}: {cause}")]
    JwksFile { path: String, cause: Box<dyn std::error::Error + Send + Sync> },
    #[error("--add-scram: {reason}")]
    AddScram { reason: String },
    #[error("cannot write {path}: {cause}")]
    WriteUsers { path: PathBuf, cause: io::Error },
    #[error("sasl.mechanism is not set: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")]
    MissingMechanism,
    #[error("sasl.mechanism: {reason}")]
    ClientMechanism { reason: String },
    #[error(
        "this command fetches no token: save one, and set \
         sasl.oauthbearer.token.endpoint.url=file:PATH"
    )]
    MissingTokenFile,
    #[error("sasl.jaas.config, or KafkaClient in the JAAS file, needs a username and a password")]
    MissingPassword,
    #[error("{setting}={path}: {cause}")]
    File { setting: String, path: String, cause: FileError },
    #[error("{setting}={path}: {cause}")]
    Store { setting: String, path: String, cause: KeystoreError },
    #[error(
        "sasl.jaas.config must be one entry such as: \
         org.apache.kafka.common.security.plain.PlainLoginModule required NAME=\"VALUE\" \
         NAME=\"VALUE\";"
    )]
    InvalidJaasConfig,
    #[error("{origin}: {reason}")]
    InitialUsers { origin: String, reason: String },
    #[error("{reason}")]
    RejectedUsers { reason: String },
    #[error(transparent)]
    JwksThread(std::sync::mpsc::RecvError),
    #[error(transparent)]
    Certificate(#[from] UnreadableCertificate),
    #[error(transparent)]
    Mapping(#[from] MappingError),
}
