//! The errors of keystores and truststores.

/// The reason why a store cannot be read. It never quotes a password or the contents.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeystoreError {
    /// The file has only blanks.
    #[error("it is empty")]
    Empty,

    /// The file has the format JCEKS.
    #[error(
        "JCEKS is not supported; convert it: keytool -importkeystore -srckeystore OLD \
         -destkeystore NEW -deststoretype PKCS12"
    )]
    Jceks,

    /// The file is a single certificate in DER.
    #[error("it is a certificate in DER; convert it: openssl x509 -inform der -in OLD -out NEW")]
    DerCertificate,

    /// The digest of a JKS file does not match.
    #[error("{setting} is wrong, or the file is damaged")]
    JksPassword {
        /// The name of the setting with the password.
        setting: String,
    },

    /// No password decrypts a key of a JKS file.
    #[error("a key has another password: set it in ssl.key.password")]
    JksKeyPassword,

    /// A PEM key is encrypted, but not as PKCS#8.
    #[error(
        "its key is encrypted in OpenSSL's traditional format; convert it: openssl pkcs8 -topk8 \
         -v2 aes256"
    )]
    TraditionalEncryption,

    /// The certificates are in PEM blocks that Java does not read either.
    #[error("its certificates are in the format {label}; convert it: {convert} -in OLD -out NEW")]
    UnsupportedBlock {
        /// The label of the block.
        label: &'static str,
        /// The command that converts it.
        convert: &'static str,
    },

    /// A PEM block cannot be decoded.
    #[error("it is not valid PEM, or is cut short, in the block at line {line}")]
    InvalidBlock {
        /// The number of the line, from 1.
        line: usize,
    },

    /// The text has no PEM block.
    #[error("it is not valid PEM, or is cut short")]
    NoBlock,

    /// The password does not decrypt a PEM key.
    #[error(
        "the key cannot be read with ssl.key.password. If that is right, convert it: openssl \
         pkcs8 -topk8 -v2 aes256"
    )]
    PemKeyPassword,

    /// A PEM key has an unknown format.
    #[error("{reason}")]
    InvalidKey {
        /// The message of rustls.
        reason: &'static str,
    },

    /// A JKS file ends early, or has an unknown entry.
    #[error("this JKS file is damaged or cut short")]
    DamagedJks,

    /// The file is in none of the supported formats.
    #[error("it is none of PEM, PKCS#12 and JKS, or is damaged")]
    UnknownFormat,

    /// The password does not decrypt a PKCS#12 file.
    #[error("it cannot be read as PKCS#12 with {setting}")]
    Pkcs12Password {
        /// The name of the setting with the password.
        setting: String,
    },

    /// No password decrypts a key of a PKCS#12 file.
    #[error("it cannot be read as PKCS#12 with {setting} and ssl.key.password")]
    Pkcs12KeyPassword {
        /// The name of the setting with the password.
        setting: String,
    },
}
