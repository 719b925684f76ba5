//! Prints an Avro schema without spaces, in the order of attributes that Avro's Java library has.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::avro::model::{Attributes, Definition, Field, Model, Shape, Type, split};

/// The deepest nesting of types. References can add up to more than JSON's parser allows in one text.
const DEPTH: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// What the registry stores.
    Normal,
    /// With the types of references in place. Logical types are left out, since a reader must ignore
    /// an invalid one.
    Standalone,
}

struct Printer<'a> {
    model: &'a Model,
    form: Form,
    printed: BTreeSet<&'a str>,
    depth: usize,
}

/// The members of an object, each with its JSON.
type Members<'a> = Vec<(&'a str, String)>;

pub(super) fn print(model: &Model, form: Form) -> Result<String, String> {
    Printer { model, form, printed: BTreeSet::new(), depth: 0 }.print(&model.root, "")
}

impl<'a> Printer<'a> {
    fn print(&mut self, of: &'a Type, namespace: &str) -> Result<String, String> {
        self.depth += 1;
        if self.depth > DEPTH {
            return Err(format!("its types are nested more than {DEPTH} deep"));
        }

        let text = match of {
            Type::Primitive(name, attributes) if attributes.is_empty() => quote(name),
            Type::Primitive(name, attributes) => {
                self.object(vec![("type", quote(name))], attributes)
            }
            Type::Array(items, attributes) => {
                let members =
                    vec![("type", quote("array")), ("items", self.print(items, namespace)?)];
                self.object(members, attributes)
            }
            Type::Map(values, attributes) => {
                let members =
                    vec![("type", quote("map")), ("values", self.print(values, namespace)?)];
                self.object(members, attributes)
            }
            Type::Union(branches) => list(branches.iter().map(|it| self.print(it, namespace)))?,
            Type::Named(name) => self.print_named(name, namespace)?,
        };

        self.depth -= 1;
        Ok(text)
    }

    fn print_named(&mut self, full_name: &'a str, outer: &str) -> Result<String, String> {
        let Definition { keyword, shape, attributes, is_referenced } =
            &self.model.definitions[full_name];
        let (namespace, name) = split(full_name);

        if *is_referenced && self.form == Form::Normal || !self.printed.insert(full_name) {
            let is_global =
                namespace.is_empty() && !outer.is_empty() && self.form == Form::Standalone;
            let dot = if is_global { "." } else { "" };
            return Ok(quote(&[dot, if namespace == outer { name } else { full_name }].concat()));
        }

        let is_error = keyword == "error" && self.form == Form::Standalone;
        let keyword = if is_error { "record" } else { keyword };
        let mut members = vec![("type", quote(keyword)), ("name", quote(name))];
        members.extend((namespace != outer).then(|| ("namespace", quote(namespace))));
        members.extend(member(attributes, "doc"));

        members.push(match shape {
            Shape::Record(fields) => {
                ("fields", list(fields.iter().map(|it| self.field(it, namespace)))?)
            }
            Shape::Enum(symbols) => ("symbols", Value::from(symbols.clone()).to_string()),
            Shape::Fixed(size) => ("size", size.to_string()),
        });
        members.extend(member(attributes, "default"));
        Ok(self.object(members, attributes))
    }

    fn field(&mut self, field: &'a Field, namespace: &str) -> Result<String, String> {
        let mut members =
            vec![("name", quote(&field.name)), ("type", self.print(&field.of, namespace)?)];
        let known = ["doc", "default", "order", "aliases"];

        members.extend(known.into_iter().filter_map(|name| member(&field.attributes, name)));
        Ok(self.object(members, &field.attributes))
    }

    /// Prints these members, and then the other attributes in the order of their names.
    fn object(&self, first: Members<'_>, attributes: &Attributes) -> String {
        let is_left = |name: &str| {
            first.iter().all(|(printed, _)| *printed != name)
                && !(name == "logicalType" && self.form == Form::Standalone)
        };
        let others = attributes.iter().filter(|(name, _)| is_left(name));
        let others = others.map(|(name, value)| format!("{}:{value}", quote(name)));

        let first = first.iter().map(|(name, json)| format!("{}:{json}", quote(name)));
        format!("{{{}}}", first.chain(others).collect::<Vec<_>>().join(","))
    }
}

fn member<'a>(attributes: &Attributes, name: &'a str) -> Option<(&'a str, String)> {
    Some((name, attributes.get(name)?.to_string()))
}

fn list(items: impl Iterator<Item = Result<String, String>>) -> Result<String, String> {
    Ok(format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(",")))
}

fn quote(text: &str) -> String {
    Value::from(text).to_string()
}
