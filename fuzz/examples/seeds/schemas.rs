//! The seeds of the target for the schema registry.

use quipu_fuzz::registry::SEPARATOR;

use crate::write;

/// The number of a language, or 3 for a request, and the parts of the input.
const INPUTS: [(u8, &[&str]); 10] = [
    (
        0,
        &[
            r#"{"type":"object","properties":{"a":{"type":"integer","minimum":1}},"required":["a"],"additionalProperties":false}"#,
            r#"{"type":"object"}"#,
            r#"{"a":2}"#,
            "{}",
        ],
    ),
    (
        0,
        &[
            r##"{"oneOf":[{"type":"null"},{"type":"array","items":{"$ref":"#"}}]}"##,
            r#"{"anyOf":[{"enum":[1,null]},{"type":"array"}]}"#,
            "[[null]]",
            "[]",
        ],
    ),
    (
        0,
        &[
            r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$defs":{"s":{"pattern":"^a"}},"patternProperties":{"^b":{"$ref":"#/$defs/s"}}}"##,
            "true",
            r#"{"b":"a"}"#,
            "1",
        ],
    ),
    (
        1,
        &[
            r#"syntax="proto3";message A{map<string,int32> a=1;oneof o{string b=2;A c=3;}enum E{X=0;}repeated E d=4;}"#,
            r#"syntax="proto3";message A{int64 a=1;}"#,
            r#"{"c":{"b":"x"},"d":["X"]}"#,
            "\x00\x12\x01a",
        ],
    ),
    (
        1,
        &[
            r#"syntax="proto2";package p;import "google/protobuf/any.proto";message A{required int32 a=1[default=3];optional google.protobuf.Any b=2;reserved 5;}"#,
            "message A{}",
            r#"{"a":1}"#,
            "\x00\x08\x01",
        ],
    ),
    (
        2,
        &[
            r#"{"type":"record","name":"a.A","fields":[{"name":"n","type":["null","A"],"default":null},{"name":"e","type":{"type":"enum","name":"E","symbols":["X"]}}]}"#,
            r#"{"type":"record","name":"a.A","fields":[]}"#,
            r#"{"e":"X"}"#,
            "\x00\x00",
        ],
    ),
    (
        2,
        &[
            r#"{"type":"map","values":{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}}"#,
            r#"{"type":"map","values":"string"}"#,
            r#"{"a":1.5}"#,
            "\x02\x02a\x02\x01\x00",
        ],
    ),
    (
        2,
        &[
            r#"{"type":"array","items":[{"type":"long","logicalType":"timestamp-millis"},"double",{"type":"fixed","name":"F","size":1}]}"#,
            r#""int""#,
            r#"["2027-01-01T00:00:00Z",0.5]"#,
            "\x02\x00\x02\x00",
        ],
    ),
    (
        3,
        &[
            "POST /subjects/a%2Fb/versions",
            "normalize=true",
            r#"{"schema":"1","references":[{"name":"n","subject":"s","version":1}]}"#,
        ],
    ),
    (3, &["PUT /config/a", "force=true&limit=1", r#"{"compatibility":"FULL"}"#]),
];

pub(crate) fn write_all() {
    for (number, (language, parts)) in INPUTS.into_iter().enumerate() {
        let parts = Vec::from_iter(parts.iter().map(|part| part.as_bytes()));

        write(
            "registry",
            &format!("text-{number}"),
            &[vec![language], parts.join(&SEPARATOR)].concat(),
        );
    }
}
