//! Prints a compiled Protobuf file as text, with full names, and fields in the order of their numbers.
//!
//! Messages keep their order, because a record names its message by its index.

use std::ops::RangeInclusive;

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::Label;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, OneofDescriptor, ServiceDescriptor, Syntax, Value,
};

/// The highest number of a field.
const MAX_FIELD: i64 = (1 << 29) - 1;

struct Printer<'a> {
    out: String,
    depth: usize,
    syntax: Syntax,
    /// The text of the file, unless it came compiled.
    source: Option<&'a str>,
}

/// A field or an extension.
struct Field<'a> {
    proto: &'a FieldDescriptorProto,
    kind: Kind,
    is_group: bool,
    options: DynamicMessage,
}

pub(super) fn print(file: &FileDescriptor, source: Option<&str>) -> String {
    let mut printer = Printer { out: String::new(), depth: 0, syntax: file.syntax(), source };
    printer.head(file);

    printer.section(|printer| printer.options(&file.options()));
    printer.section(|printer| {
        file.messages().for_each(|message| printer.message(&message));
        file.enums().for_each(|enumeration| printer.enumeration(&enumeration));
    });
    printer.section(|printer| file.extensions().for_each(|it| printer.extension(&it)));
    printer.section(|printer| file.services().for_each(|it| printer.service(&it)));
    printer.out
}

/// Returns the oneof of a field, unless the compiler has made it for `optional`.
pub(super) fn real_oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

impl Printer<'_> {
    fn head(&mut self, file: &FileDescriptor) {
        let version = if self.syntax == Syntax::Proto3 { 3 } else { 2 };
        self.line(&format!("syntax = \"proto{version}\";"));
        if !file.package_name().is_empty() {
            self.line(&format!("package {};", file.package_name()));
        }

        let proto = file.file_descriptor_proto();
        let mut imports: Vec<_> = proto.dependency.iter().zip(0..).collect();
        imports.sort();

        self.section(|printer| {
            for (name, index) in imports {
                let public = if proto.public_dependency.contains(&index) { "public " } else { "" };
                printer.line(&format!("import {public}{};", quote(name.as_bytes())));
            }
        });
    }

    /// Prints a part of the file after an empty line, as other registries do.
    fn section(&mut self, body: impl FnOnce(&mut Self)) {
        let start = self.out.len();
        body(self);

        if self.out.len() > start {
            self.out.insert(start, '\n');
        }
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(&format!("message {}", message.name()), |printer| printer.message_body(message));
    }

    fn message_body(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        self.options(&message.options());

        let has_entries = self.needs_entries(message);
        for field in message.fields().filter(|field| real_oneof(field).is_none()) {
            match field.kind() {
                Kind::Message(entry) if field.is_map() && !has_entries => self.map(&field, &entry),
                _ => self.field(&Field::of(&field), false),
            }
        }

        for oneof in
            message.oneofs().filter(|it| it.fields().any(|field| real_oneof(&field).is_some()))
        {
            self.block(&format!("oneof {}", oneof.name()), |printer| {
                let mut fields: Vec<FieldDescriptor> = oneof.fields().collect();
                fields.sort_by_key(FieldDescriptor::number);

                printer.options(&oneof.options());
                fields.iter().for_each(|field| printer.field(&Field::of(field), true));
            });
        }

        let groups: Vec<Kind> =
            message.fields().filter(FieldDescriptor::is_group).map(|it| it.kind()).collect();
        for child in message.child_messages().filter(|child| has_entries || !child.is_map_entry()) {
            if !groups.contains(&Kind::Message(child.clone())) {
                self.message(&child);
            }
        }
        message.child_enums().for_each(|child| self.enumeration(&child));
        message.child_extensions().for_each(|extension| self.extension(&extension));

        let closed = |start: i32, end: i32| i64::from(start)..=i64::from(end) - 1;
        self.ranges(
            "extensions",
            proto.extension_range.iter().map(|it| closed(it.start(), it.end())),
        );
        self.ranges("reserved", proto.reserved_range.iter().map(|it| closed(it.start(), it.end())));
        self.reserved_names(&proto.reserved_name);
    }

    /// Returns whether the types of a message's maps must be declared. The author of a compiled file
    /// counts them in the indexes of later messages, and readers count what the text declares.
    fn needs_entries(&self, message: &MessageDescriptor) -> bool {
        let is_counted = |child: &MessageDescriptor| {
            child.is_map_entry() && self.source.is_none_or(|text| text.contains(child.name()))
        };

        message
            .child_messages()
            .skip_while(|child| !is_counted(child))
            .any(|child| !child.is_map_entry())
    }

    fn map(&mut self, field: &FieldDescriptor, entry: &MessageDescriptor) {
        let key = type_name(&entry.map_entry_key_field().kind());
        let value = type_name(&entry.map_entry_value_field().kind());
        let options = Field::of(field).bracketed_options();

        self.line(&format!("map<{key}, {value}> {} = {}{options};", field.name(), field.number()));
    }

    fn field(&mut self, field: &Field<'_>, is_in_oneof: bool) {
        let label = match field.proto.label() {
            _ if is_in_oneof => "",
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if self.syntax == Syntax::Proto3 && !field.proto.proto3_optional() => {
                ""
            }
            Label::Optional => "optional ",
        };
        let rest = format!("= {}{}", field.proto.number(), field.bracketed_options());

        match &field.kind {
            Kind::Message(group) if field.is_group => {
                self.block(&format!("{label}group {} {rest}", group.name()), |it| {
                    it.message_body(group)
                });
            }
            kind => {
                self.line(&format!("{label}{} {} {rest};", type_name(kind), field.proto.name()))
            }
        }
    }

    fn extension(&mut self, extension: &ExtensionDescriptor) {
        let field = Field {
            proto: extension.field_descriptor_proto(),
            kind: extension.kind(),
            is_group: false,
            options: extension.options(),
        };

        let head = format!("extend .{}", extension.containing_message().full_name());
        self.block(&head, |printer| printer.field(&field, false));
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        let proto = enumeration.enum_descriptor_proto();

        self.block(&format!("enum {}", enumeration.name()), |printer| {
            printer.options(&enumeration.options());

            // The first value is the default, so they keep their order.
            for value in
                proto.value.iter().filter_map(|it| enumeration.get_value_by_name(it.name()))
            {
                let options = bracketed(assignments(&value.options()));
                printer.line(&format!("{} = {}{options};", value.name(), value.number()));
            }

            printer.ranges(
                "reserved",
                proto.reserved_range.iter().map(|it| it.start().into()..=it.end().into()),
            );
            printer.reserved_names(&proto.reserved_name);
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let argument = |message: MessageDescriptor, is_stream: bool| {
            format!("({}.{})", if is_stream { "stream " } else { "" }, message.full_name())
        };

        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options());

            for method in service.methods() {
                let input = argument(method.input(), method.is_client_streaming());
                let output = argument(method.output(), method.is_server_streaming());
                let head = format!("rpc {}{input} returns {output}", method.name());
                printer.block(&head, |printer| printer.options(&method.options()));
            }
        });
    }

    fn ranges(&mut self, keyword: &str, ranges: impl Iterator<Item = RangeInclusive<i64>>) {
        let mut ranges: Vec<(i64, i64)> = ranges.map(RangeInclusive::into_inner).collect();
        ranges.sort_unstable();

        for range in ranges {
            self.line(&match range {
                (first, last) if first == last => format!("{keyword} {first};"),
                (first, MAX_FIELD) if keyword == "extensions" => {
                    format!("{keyword} {first} to max;")
                }
                (first, last) => format!("{keyword} {first} to {last};"),
            });
        }
    }

    fn reserved_names(&mut self, names: &[String]) {
        let mut names = names.to_vec();
        names.sort();

        names.iter().for_each(|name| self.line(&format!("reserved {};", quote(name.as_bytes()))));
    }

    fn options(&mut self, options: &DynamicMessage) {
        assignments(options).iter().for_each(|option| self.line(&format!("option {option};")));
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn line(&mut self, text: &str) {
        self.out.extend([&"  ".repeat(self.depth), text, "\n"]);
    }
}

impl Field<'_> {
    fn of(field: &FieldDescriptor) -> Field<'_> {
        Field {
            proto: field.field_descriptor_proto(),
            kind: field.kind(),
            is_group: field.is_group(),
            options: field.options(),
        }
    }

    fn bracketed_options(&self) -> String {
        let default = self.proto.default_value.as_ref().map(|value| match self.kind {
            Kind::String => format!("default = {}", quote(value.as_bytes())),
            Kind::Bytes => format!("default = \"{value}\""),
            _ => format!("default = {value}"),
        });

        let json_name =
            self.proto.json_name.as_ref().filter(|name| **name != camel_case(self.proto.name()));
        let json_name = json_name.map(|name| format!("json_name = {}", quote(name.as_bytes())));
        bracketed(default.into_iter().chain(json_name).chain(assignments(&self.options)).collect())
    }
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut joined = words.next().unwrap_or_default().to_owned();

    for mut letters in words.map(str::chars) {
        joined.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        joined.extend(letters);
    }
    joined
}

fn bracketed(options: Vec<String>) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

/// Returns `name = value` for each option, in the order of their names.
fn assignments(options: &DynamicMessage) -> Vec<String> {
    let built_in =
        options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let custom = options
        .extensions()
        .map(|(it, value)| (format!("(.{})", it.full_name()), it.kind(), value));

    let mut all: Vec<_> =
        built_in.chain(custom).filter(|(name, ..)| name != "uninterpreted_option").collect();
    all.sort_by(|one, other| one.0.cmp(&other.0));

    let each = all.iter().flat_map(|(name, kind, value)| {
        let values = value.as_list().unwrap_or(std::slice::from_ref(*value));
        values.iter().map(move |value| format!("{name} = {}", literal(value, kind)))
    });
    each.collect()
}

fn literal(value: &Value, kind: &Kind) -> String {
    match value {
        Value::String(text) => quote(text.as_bytes()),
        Value::Bytes(bytes) => quote(bytes),
        Value::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|enumeration| enumeration.get_value(*number));
            known.map_or_else(|| number.to_string(), |value| value.name().into())
        }
        Value::Message(message) => format!("{{ {} }}", members(message)),
        other => other.to_string(),
    }
}

/// Returns the fields of a message in the text format. The entries of a map are sorted.
fn members(message: &DynamicMessage) -> String {
    let fields =
        message.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let extensions =
        message.extensions().map(|(it, value)| (format!("[{}]", it.full_name()), it.kind(), value));
    let mut all = Vec::new();

    for (name, kind, value) in fields.chain(extensions) {
        match (value, &kind) {
            (Value::Map(map), Kind::Message(entry)) => {
                let of_values = entry.map_entry_value_field().kind();
                let mut entries = Vec::from_iter(map);
                entries.sort_by_key(|(key, _)| *key);

                all.extend(entries.into_iter().map(|(key, value)| {
                    let key = literal(&key.clone().into(), &Kind::String);
                    format!("{name}: {{ key: {key} value: {} }}", literal(value, &of_values))
                }));
            }
            (Value::List(items), _) => {
                all.extend(items.iter().map(|it| format!("{name}: {}", literal(it, &kind))))
            }
            _ => all.push(format!("{name}: {}", literal(value, &kind))),
        }
    }
    all.join(" ")
}

fn quote(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}
