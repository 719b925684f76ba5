//! Whether a reader's Protobuf schema reads all that a writer's writes, by the rules of the wire format.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use crate::protobuf::printer::{real_oneof, type_name};

/// The comparison ends once it has so many reasons.
const REASONS: usize = 20;

#[derive(Default)]
struct Comparison {
    /// The reader's and the writer's messages that must still be compared, each pair once. They
    /// include the imported ones that fields use.
    pending: Vec<(MessageDescriptor, MessageDescriptor)>,
    seen: BTreeSet<(String, String)>,
    reasons: Vec<String>,
}

pub(super) fn compare(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<String> {
    if reader.package_name() != writer.package_name() {
        let names = [writer, reader].map(FileDescriptor::package_name);
        return vec![format!(
            "the package is '{}' for the writer, and '{}' for the reader",
            names[0], names[1]
        )];
    }

    let mut comparison = Comparison::default();
    let mut declared: Vec<MessageDescriptor> = writer.messages().collect();

    // A record may be any message of the file. The type of a map's entries goes with its field.
    while let Some(written) = declared.pop() {
        match reader.parent_pool().get_message_by_name(written.full_name()) {
            Some(read) => {
                declared.extend(written.child_messages().filter(|it| !it.is_map_entry()));
                comparison.add_pair(read, written);
            }
            None => comparison
                .reasons
                .push(format!("the reader lacks the message {}", written.full_name())),
        }
    }

    while let Some((read, written)) = comparison.pending.pop()
        && comparison.reasons.len() < REASONS
    {
        comparison.messages(&read, &written);
    }
    comparison.reasons.truncate(REASONS);
    comparison.reasons
}

impl Comparison {
    fn add_pair(&mut self, reader: MessageDescriptor, writer: MessageDescriptor) {
        if self.seen.insert((reader.full_name().into(), writer.full_name().into())) {
            self.pending.push((reader, writer));
        }
    }

    fn messages(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let is_required = |field: &FieldDescriptor| field.cardinality() == Cardinality::Required;

        for read in reader.fields() {
            let written = writer.get_field(read.number());
            if is_required(&read) && !written.as_ref().is_some_and(is_required) {
                self.add(&read, "is required by the reader, and not by the writer");
            }
            if let Some(written) = written {
                self.fields(&read, &written);
            }
        }

        let oneofs: BTreeSet<String> = reader.oneofs().map(|oneof| oneof.name().into()).collect();
        for written in writer.fields().filter(|it| reader.get_field(it.number()).is_none()) {
            if is_required(&written) {
                self.add(&written, "is required by the writer, and the reader lacks it");
            }
            if let Some(oneof) = real_oneof(&written).filter(|it| oneofs.contains(it.name())) {
                self.add(
                    &written,
                    &format!("is a case of oneof {}, which the reader lacks", oneof.name()),
                );
            }
        }

        self.oneofs(reader, writer);
    }

    fn fields(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        let is_same_type = match (reader.kind(), writer.kind()) {
            (Kind::Message(read), Kind::Message(written)) => {
                let is_same =
                    read.full_name() == written.full_name() || reader.is_map() && writer.is_map();
                if is_same {
                    self.add_pair(read, written);
                }
                is_same && reader.is_group() == writer.is_group()
            }
            (Kind::Enum(read), Kind::Enum(written)) => read.full_name() == written.full_name(),
            (read, written) => encoding(&read) == encoding(&written),
        };

        // Only numbers are packed, and so only their lists look different on the wire.
        let is_number = !matches!(writer.kind(), Kind::Message(_) | Kind::String | Kind::Bytes);
        if !is_same_type || is_number && reader.is_list() != writer.is_list() {
            self.add(
                reader,
                &format!("is written as {}, and read as {}", described(writer), described(reader)),
            );
        }
    }

    /// A reader keeps only one case of a oneof, so the writer must not be able to set two of them.
    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let mut first_cases = BTreeMap::new();

        for read in reader.fields() {
            let Some((oneof, written)) = real_oneof(&read).zip(writer.get_field(read.number()))
            else {
                continue;
            };
            let first = first_cases.entry(oneof.name().to_owned()).or_insert(written.clone());

            if *first != written
                && real_oneof(first).is_none_or(|it| Some(it) != real_oneof(&written))
            {
                let why = format!(
                    "is in one oneof with '{}' for the reader, and the writer may set both",
                    first.name()
                );
                self.add(&read, &why);
            }
        }
    }

    fn add(&mut self, field: &FieldDescriptor, why: &str) {
        let message = field.parent_message();

        self.reasons.push(format!(
            "the field '{}' ({}) of {} {why}",
            field.name(),
            field.number(),
            message.full_name()
        ));
    }
}

/// Returns a name for the types that can replace each other.
fn encoding(kind: &Kind) -> &'static str {
    match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "varint"
        }
        Kind::Sint32 | Kind::Sint64 => "zigzag",
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32",
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64",
        Kind::String | Kind::Bytes => "bytes",
        Kind::Float => "float",
        Kind::Double => "double",
        Kind::Message(_) => "message",
    }
}

fn described(field: &FieldDescriptor) -> String {
    let label = if field.is_list() { "repeated " } else { "" };

    [label, type_name(&field.kind()).trim_start_matches('.')].concat()
}
