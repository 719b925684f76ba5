//! The issuer, key usages and host name of an X.509 certificate.

use std::collections::BTreeSet;
use std::net::IpAddr;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Version;

/// An end of a TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Server,
    Client,
}

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

pub(crate) fn is_issued_by(certificate: &X509Certificate, issuer: &X509Certificate) -> bool {
    certificate.issuer().as_raw() == issuer.subject().as_raw()
}

/// Returns whether a certificate may sign others. One of version 1 cannot say so, and may if it has
/// signed itself.
pub(crate) fn is_authority(certificate: &X509Certificate) -> bool {
    if certificate.version() == X509Version::V1 {
        return is_issued_by(certificate, certificate);
    }

    matches!(certificate.basic_constraints(), Ok(Some(constraints)) if constraints.value.ca)
        && certificate
            .key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
}

/// Returns whether the key usages of a certificate allow it for a role.
pub(crate) fn suits(certificate: &X509Certificate, role: Role) -> bool {
    let (Ok(usage), Ok(extended)) = (certificate.key_usage(), certificate.extended_key_usage())
    else {
        return false;
    };
    let purposes = extended.map(|extension| extension.value).filter(|purposes| !purposes.any);

    match role {
        Role::Server => purposes.is_none_or(|purposes| purposes.server_auth),
        Role::Client => {
            purposes.is_none_or(|purposes| purposes.client_auth)
                && usage.is_none_or(|usage| usage.value.digital_signature())
        }
    }
}

/// Returns the common name, if the certificate has no DNS names. Java then takes it for the name of
/// the host.
pub(crate) fn fallback_host<'a>(certificate: &'a X509Certificate) -> Option<&'a str> {
    let alternatives = certificate.subject_alternative_name().ok()?;
    let mut names = alternatives.iter().flat_map(|extension| &extension.value.general_names);
    if names.any(|name| matches!(name, GeneralName::DNSName(_))) {
        return None;
    }

    certificate.subject().iter_common_name().last()?.as_str().ok()
}

/// Returns the subject alternative names.
pub(crate) fn alternative_names(certificate: &X509Certificate) -> BTreeSet<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();

    extension.iter().flat_map(|extension| &extension.value.general_names).map(spell).collect()
}

fn spell(name: &GeneralName<'_>) -> String {
    let address = |bytes: &[u8]| {
        <[u8; 4]>::try_from(bytes)
            .map(IpAddr::from)
            .or(<[u8; 16]>::try_from(bytes).map(IpAddr::from))
            .ok()
    };

    match name {
        GeneralName::DNSName(host) => format!("DNS:{}", host.to_lowercase()),
        GeneralName::IPAddress(bytes) => {
            address(bytes).map_or(name.to_string(), |address| format!("IP:{address}"))
        }
        other => other.to_string(),
    }
}
