//! The seeds of the targets for JAAS, keystores, mapping rules and SASL. Their keys protect
//! nothing.

use std::fs;
use std::process::Command;

use quipu_fuzz::keystore::PASSWORD;
use quipu_fuzz::sasl::{SEPARATOR, WITH_HEADERS};

use crate::{seeds, write};

const JAAS: [&str; 10] = [
    r#"a.PlainLoginModule required user_a="x" user_b='y';"#,
    "Module optional a=b c=d=;",
    "Module Sufficient;",
    r#"Module required a="\101\t\"\\";"#,
    "Module required \\\n a=1 \\\r\n b=2;",
    "Module /* a=1 */ required // b=2\n c=\"/*ä*/\";",
    "KafkaServer { Module required a=\"${b}\"; };",
    "a.KafkaServer { A required; B requisite c=d; };\nKafkaClient {};",
    "A {}; A {};",
    "A { Module required a=\"b\"\n};",
];

const MAPPING_RULES: [&str; 10] = [
    "DEFAULT\nCN=a,O=b",
    "RULE:^CN=(.*?),OU=Staff$/$1/L,DEFAULT\nCN=Ann,OU=Staff",
    "RULE:^CN=([\\w-.]+)(,.*)?$/$1/U\nCN=a.b-c,O=d",
    "RULE:^CN=(?!root)(\\p{L}+).*$/$1/\nCN=Jörg",
    "RULE:^CN=(?<name>[^,]++),.*$/${name}\\@$name\\/x/\nCN=a,O=b",
    "RULE:(?i)^cn=\\Qa.b\\E-(\\d).*$/$10-$7/\nCN=A.B-2",
    "RULE:.*/guest/\nCN=a\\#b+UID=c\\, d",
    "RULE:^EMAIL=(.*?),.*$/$1/\n1.2.840.113549.1.9.1=#1603614062,CN=a",
    "RULE:^.*CN=(\\p{Alnum}*)$/$1/, DEFAULT\nCN=a,OU=CN\\=admin",
    "RULE:(?<=a)(b|c){1,3}\\1//\n\\ x\\00",
];

/// The number of a mechanism, and the messages with `|` between them.
const LOGINS: [(u8, &str); 8] = [
    (0, "\0ann\0known"),
    (0, "bob\0ann\0known"),
    (1, "n,,n=ann,r=x|c=biws,r=xAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA,p=!"),
    (1, "n,,n=b=2Cob=3D,r=x|c=biws,r=xAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA,p=!"),
    (2, "n,a=ann,n=ann,r=x,e=f|c=bixhPWFubiw=,r=xxAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA,e=f,p=!"),
    (2, "y,,n=ann,r=x,tokenauth=true|c=eSws,r=x,p=AAAA"),
    (3, "n,,\x01auth=Bearer signed\x01\x01"),
    (3, "n,a=bob,\x01host=h\x01auth=bearer signed\x01\x01"),
];

const KEYSTORES: &str = r#"
    openssl req -x509 -newkey ed25519 -nodes -multivalue-rdn -subj '/O=a=b/CN=c+UID=d/emailAddress=e@f' -keyout key -out certificate
    cat key certificate >plain.pem
    encrypt() { openssl pkcs8 -topk8 -passout env:PASSWORD -in key "$@"; }
    encrypt -iter 1 >pbes2.pem
    encrypt -iter 1 -v1 PBE-SHA1-3DES >3des.pem
    encrypt -scrypt -scrypt_N 4 -scrypt_r 1 >scrypt.pem

    pack() { openssl pkcs12 -export -iter 1 -passout env:PASSWORD -in plain.pem "$@"; }
    pack -out pbes2.p12
    pack -legacy -out legacy.p12
    pack -keypbe NONE -certpbe NONE -out plain.p12
    pack -nokeys -certpbe NONE -out unmarked.p12

    keytool -importkeystore -srckeystore pbes2.p12 -srcstorepass $PASSWORD -destkeystore key.jks -deststoretype JKS -storepass $PASSWORD
    keytool -importcert -noprompt -file certificate -keystore trusted.jks -storetype JKS -storepass $PASSWORD
    rm key certificate
"#;

pub(crate) fn write_all() {
    for (target, texts) in [("jaas", JAAS), ("mapping_rules", MAPPING_RULES)] {
        for (number, text) in texts.iter().enumerate() {
            write(target, &format!("text-{number}"), text.as_bytes());
        }
    }

    for (number, (mechanism, messages)) in LOGINS.into_iter().enumerate() {
        let messages: Vec<u8> =
            messages.bytes().map(|byte| if byte == b'|' { SEPARATOR } else { byte }).collect();

        write("sasl", &format!("bare-{number}"), &[&[mechanism], &messages[..]].concat());
        write(
            "sasl",
            &format!("framed-{number}"),
            &[&[mechanism | WITH_HEADERS], &messages[..]].concat(),
        );
    }

    let folder = seeds().join("keystore");
    fs::create_dir_all(&folder).expect("a folder for seeds");
    let made = Command::new("sh")
        .args(["-ec", KEYSTORES])
        .env("PASSWORD", PASSWORD)
        .current_dir(folder)
        .status();
    assert!(made.is_ok_and(|status| status.success()), "openssl or keytool has failed");
}
