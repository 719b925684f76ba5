//! Compiles a Protobuf schema. Its imports come from its references and from the binary.

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};
use prost_reflect::FileDescriptor;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use protox::Compiler;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use protox::prost::Message;
use protox::prost::encoding::string;

use crate::protobuf::custom_options::without_custom_options;
use crate::protobuf::imports;

/// The name that the schema itself gets among those that it imports.
pub(super) const MAIN: &str = "default";
/// The deepest nesting of brackets. The parser recurses at each.
const DEPTH: usize = 100;
/// The most bytes of the full name of a scope. The name of each member repeats it.
const SCOPE_BYTES: usize = 1024;
/// The number of the field `name` of a compiled file.
const NAME_FIELD: u32 = 1;

/// The reason why a schema cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CompileError {
    /// It is no valid Protobuf, or imports what is not there.
    #[error("the schema does not compile: {0}")]
    Invalid(#[from] protox::Error),
    /// It is beyond a limit.
    #[error(
        "the schema is too large: it may nest {DEPTH} deep, with full names of {SCOPE_BYTES} bytes"
    )]
    TooLarge,
}

/// The texts of schemas, by the names under which they are imported. No file is ever read.
struct Sources {
    texts: BTreeMap<String, String>,
    options: Options,
}

/// The options that are compiled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Options {
    All,
    BuiltIn,
}

/// Compiles a schema, without custom options if one is not defined. Each reference is a name and a text.
pub(super) fn compile(
    text: &str,
    references: &[(&str, &str)],
) -> Result<FileDescriptor, CompileError> {
    compile_with(Options::All, text, references).or_else(|error| {
        match error.to_string().ends_with("is not defined") {
            true => compile_with(Options::BuiltIn, text, references).map_err(|_| error),
            false => Err(error),
        }
    })
}

pub(super) fn compile_with(
    options: Options,
    text: &str,
    references: &[(&str, &str)],
) -> Result<FileDescriptor, CompileError> {
    let all = references.iter().copied().chain([(MAIN, text)]);
    let texts = all.map(|(name, text)| (name.into(), text.into())).collect();
    let sources = Sources { texts, options };
    if sources.texts.values().any(|text| depth(text.as_bytes()) > DEPTH) {
        return Err(CompileError::TooLarge);
    }

    let mut resolver = ChainFileResolver::new();
    resolver.add(GoogleFileResolver::new());
    resolver.add(sources);

    let pool = Compiler::with_file_resolver(resolver).open_file(MAIN)?.descriptor_pool();
    Ok(pool.get_file_by_name(MAIN).expect("it was opened"))
}

impl FileResolver for Sources {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let text = self.texts.get(name).cloned().or_else(|| imports::text_of(name));
        let text = &text.ok_or_else(|| protox::Error::file_not_found(name))?;

        let file = match Base64::decode_vec(text) {
            Ok(mut compiled) => {
                // A file that is cut short would take the name for the rest of its last field.
                FileDescriptorProto::decode(&*compiled).map_err(protox::Error::new)?;

                // Of two values of a field, the last one counts.
                string::encode(NAME_FIELD, &name.to_owned(), &mut compiled);
                File::decode_file_descriptor_proto(&*compiled).map_err(protox::Error::new)?
            }
            Err(_) if self.options == Options::All => File::from_source(name, text)?,
            Err(_) => {
                let whole = File::from_source(name, text)?;
                without_custom_options(whole.file_descriptor_proto()).into()
            }
        };

        match longest_scope(file.file_descriptor_proto()) <= SCOPE_BYTES {
            true => Ok(file),
            false => Err(protox::Error::new(CompileError::TooLarge)),
        }
    }
}

/// Returns the deepest nesting of brackets outside of strings and comments.
fn depth(mut rest: &[u8]) -> usize {
    let mut depth = 0_usize;
    let mut deepest = 0;

    while let Some((&first, after)) = rest.split_first() {
        rest = after;

        match (first, after.first()) {
            (b'{' | b'[' | b'<' | b'(', _) => depth += 1,
            (b'}' | b']' | b'>' | b')', _) => depth = depth.saturating_sub(1),
            (b'/', Some(b'/')) | (b'#', _) => rest = skip_past(rest, b"\n"),
            (b'/', Some(b'*')) => rest = skip_past(&rest[1..], b"*/"),
            (b'"' | b'\'', _) => rest = skip_string(rest, first),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

fn skip_past<'a>(text: &'a [u8], end: &[u8]) -> &'a [u8] {
    let at = text.windows(end.len()).position(|window| window == end);

    at.map_or(&[], |at| &text[at + end.len()..])
}

fn skip_string(mut text: &[u8], quote: u8) -> &[u8] {
    loop {
        text = match text {
            [b'\\', next, rest @ ..] if *next != b'\n' => rest,
            [last, rest @ ..] if *last == quote || *last == b'\n' => return rest,
            [_, rest @ ..] => rest,
            [] => return text,
        };
    }
}

fn longest_scope(file: &FileDescriptorProto) -> usize {
    fn of_message(message: &DescriptorProto) -> usize {
        let enums = message.enum_type.iter().map(|it| it.name().len());
        let inner = message.nested_type.iter().map(of_message).chain(enums);

        message.name().len() + 1 + inner.max().unwrap_or(0)
    }

    let enums = file.enum_type.iter().map(|it| it.name().len());
    let services = file.service.iter().map(|it| it.name().len());
    let inner = file.message_type.iter().map(of_message).chain(enums).chain(services);
    file.package().len() + inner.max().unwrap_or(0)
}
