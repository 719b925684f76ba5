//! Avro's schema resolution: whether a reader reads all that a writer writes.

use std::collections::{BTreeMap, BTreeSet};

use crate::avro::model::{Definition, Field, Model, Shape, Type, aliases, full_name, split};

/// The comparison ends once it has so many reasons.
const REASONS: usize = 20;

struct Comparison<'a> {
    reader: &'a Model,
    writer: &'a Model,
    /// The reader's and the writer's named types that must still be compared, each pair once.
    pending: Vec<(&'a str, &'a str)>,
    seen: BTreeSet<(&'a str, &'a str)>,
    reasons: Vec<String>,
}

pub(super) fn compare(reader: &Model, writer: &Model) -> Vec<String> {
    let mut comparison = Comparison {
        reader,
        writer,
        pending: Vec::new(),
        seen: BTreeSet::new(),
        reasons: Vec::new(),
    };

    comparison.types(&reader.root, &writer.root, "the value");
    while let Some((reader, writer)) = comparison.pending.pop()
        && comparison.reasons.len() < REASONS
    {
        comparison.definitions(reader, writer);
    }
    comparison.reasons
}

impl<'a> Comparison<'a> {
    fn types(&mut self, reader: &'a Type, writer: &'a Type, place: &str) {
        match (reader, writer) {
            (_, Type::Union(branches)) => {
                branches.iter().for_each(|it| self.types(reader, it, place))
            }
            (Type::Union(branches), _) => match self.branch(branches, writer) {
                Some(branch) => self.types(branch, writer, place),
                None => self.add(format!(
                    "{place} may be {}, which the reader's union lacks",
                    writer.label()
                )),
            },
            _ if !self.matches(reader, writer) => {
                self.add(format!(
                    "{place} is written as {}, and read as {}",
                    writer.label(),
                    reader.label()
                ));
            }
            (Type::Array(reader, _), Type::Array(writer, _))
            | (Type::Map(reader, _), Type::Map(writer, _)) => {
                self.types(reader, writer, &format!("an element of {place}"));
            }
            (Type::Named(reader), Type::Named(writer)) if self.seen.insert((reader, writer)) => {
                self.pending.push((reader, writer));
            }
            _ => {}
        }
    }

    /// Returns the branch of the reader's union that a value goes to.
    fn branch(&self, branches: &'a [Type], writer: &Type) -> Option<&'a Type> {
        let matching = || branches.iter().filter(|branch| self.matches(branch, writer));

        matching().find(|branch| branch.label() == writer.label()).or_else(|| matching().next())
    }

    /// Returns whether two types are of one kind and name, or the writer's is promoted to the reader's.
    fn matches(&self, reader: &Type, writer: &Type) -> bool {
        match (reader, writer) {
            (Type::Primitive(reader, _), Type::Primitive(writer, _)) => {
                reader == writer
                    || matches!(
                        (*writer, *reader),
                        ("int", "long" | "float" | "double")
                            | ("long", "float" | "double")
                            | ("float", "double")
                            | ("string", "bytes")
                            | ("bytes", "string")
                    )
            }
            (Type::Array(..), Type::Array(..)) | (Type::Map(..), Type::Map(..)) => true,
            (Type::Named(reader), Type::Named(writer)) => {
                let read = &self.reader.definitions[reader];
                let written = &self.writer.definitions[writer];
                let is_alias = |alias| full_name(alias, split(reader).0) == *writer;

                std::mem::discriminant(&read.shape) == std::mem::discriminant(&written.shape)
                    && (split(reader).1 == split(writer).1
                        || aliases(&read.attributes).any(is_alias))
            }
            _ => false,
        }
    }

    fn definitions(&mut self, reader: &'a str, writer: &'a str) {
        let Definition { shape, attributes, .. } = &self.reader.definitions[reader];

        match (shape, &self.writer.definitions[writer].shape) {
            (Shape::Record(read), Shape::Record(written)) => self.fields(reader, read, written),
            (Shape::Enum(read), Shape::Enum(written)) if !attributes.contains_key("default") => {
                let known = BTreeSet::from_iter(read);

                for symbol in written.iter().filter(|symbol| !known.contains(symbol)) {
                    self.add(format!(
                        "the reader's enum {reader} lacks the symbol {symbol}, and has no default"
                    ));
                }
            }
            (Shape::Fixed(read), Shape::Fixed(written)) if read != written => {
                self.add(format!("{reader} is written with {written} bytes, and read with {read}"));
            }
            _ => {}
        }
    }

    fn fields(&mut self, record: &str, reader: &'a [Field], writer: &'a [Field]) {
        let written: BTreeMap<&str, &Field> = writer.iter().map(|it| (&*it.name, it)).collect();

        for field in reader {
            let place = format!("the field '{}' of {record}", field.name);
            let mut names = [&*field.name].into_iter().chain(aliases(&field.attributes));

            match names.find_map(|name| written.get(name)) {
                Some(written) => self.types(&field.of, &written.of, &place),
                None if field.attributes.contains_key("default") => {}
                None => self.add(format!("{place} has no default, and the writer lacks it")),
            }
        }
    }

    fn add(&mut self, reason: String) {
        if self.reasons.len() < REASONS {
            self.reasons.push(reason);
        }
    }
}
