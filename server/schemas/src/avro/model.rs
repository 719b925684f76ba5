//! An Avro schema with full names, and with the types of its references.

use std::collections::BTreeMap;

use quipu_registry::languages::Resolved;
use serde_json::{Map, Value};

use crate::avro::logical_types::Decimal;

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
/// The most bytes of a full name. Each type repeats its namespace.
const NAME_BYTES: usize = 1024;

/// The attributes that have no field of their own here.
pub(super) type Attributes = Map<String, Value>;

/// A schema. Each name in it has a definition.
pub(crate) struct Model {
    pub(super) root: Type,
    pub(super) definitions: BTreeMap<String, Definition>,
}

pub(super) enum Type {
    Primitive(&'static str, Attributes),
    Array(Box<Type>, Attributes),
    Map(Box<Type>, Attributes),
    Union(Vec<Type>),
    Named(String),
}

/// A record, an enum or a fixed type.
pub(super) struct Definition {
    /// As the attribute `type` has it.
    pub(super) keyword: String,
    pub(super) shape: Shape,
    pub(super) attributes: Attributes,
    pub(super) is_referenced: bool,
}

pub(super) enum Shape {
    Record(Vec<Field>),
    Enum(Vec<String>),
    Fixed(u64),
}

pub(super) struct Field {
    pub(super) name: String,
    pub(super) of: Type,
    pub(super) attributes: Attributes,
}

struct Parser {
    /// A record has no shape yet while its fields are read.
    definitions: BTreeMap<String, Definition>,
    is_in_reference: bool,
}

impl Model {
    pub(crate) fn parse(schema: &Resolved<'_>) -> Result<Model, String> {
        let mut parser = Parser { definitions: BTreeMap::new(), is_in_reference: true };

        for (name, text) in &schema.references {
            parser.parse_text(text).map_err(|why| format!("in the reference '{name}', {why}"))?;
        }

        parser.is_in_reference = false;
        let root = parser.parse_text(schema.text)?;
        Ok(Model { root, definitions: parser.definitions })
    }

    /// Returns the name of its type, if that has one.
    pub(crate) fn name(&self) -> Option<&str> {
        self.root.name()
    }

    /// Returns whether a type is `bytes` or fixed.
    pub(super) fn is_binary(&self, of: &Type) -> bool {
        match of {
            Type::Named(name) => matches!(self.definitions[name].shape, Shape::Fixed(_)),
            other => matches!(other, Type::Primitive("bytes", _)),
        }
    }
}

impl Type {
    /// Returns its full name, or else its keyword.
    pub(super) fn label(&self) -> &str {
        match self {
            Type::Primitive(name, _) => name,
            Type::Array(..) => "array",
            Type::Map(..) => "map",
            Type::Union(_) => "union",
            Type::Named(name) => name,
        }
    }

    /// Returns the name of a record, an enum or a fixed type, without its namespace.
    pub(super) fn name(&self) -> Option<&str> {
        let Type::Named(full_name) = self else { return None };

        Some(split(full_name).1)
    }

    /// Returns whether it is `bytes` and no decimal. Confluent's serializers write a schema that
    /// is only that without a length.
    pub(super) fn is_bare_bytes(&self) -> bool {
        matches!(self, Type::Primitive("bytes", attributes) if Decimal::of(attributes).is_none())
    }
}

/// Returns the namespace and the name in a full name.
pub(super) fn split(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}

pub(super) fn full_name(name: &str, namespace: &str) -> String {
    match name.strip_prefix('.') {
        Some(global) => global.into(),
        None if name.contains('.') || namespace.is_empty() => name.into(),
        None => format!("{namespace}.{name}"),
    }
}

/// Returns the aliases among these attributes.
pub(super) fn aliases(attributes: &Attributes) -> impl Iterator<Item = &str> {
    let listed = attributes.get("aliases").and_then(Value::as_array);

    listed.into_iter().flatten().filter_map(Value::as_str)
}

impl Parser {
    fn parse_text(&mut self, text: &str) -> Result<Type, String> {
        let json = serde_json::from_str(&without_comments(text));

        self.parse(json.map_err(|why| format!("it is not JSON: {why}"))?, "")
    }

    fn parse(&mut self, json: Value, namespace: &str) -> Result<Type, String> {
        match json {
            Value::String(name) => self.by_name(&name, namespace, Attributes::new()),
            Value::Array(branches) => {
                let branches = branches.into_iter().map(|branch| self.parse(branch, namespace));
                branches.collect::<Result<_, _>>().map(Type::Union)
            }
            Value::Object(attributes) => self.parse_object(attributes, namespace),
            other => Err(format!("{other} is no type")),
        }
    }

    fn by_name(&self, name: &str, namespace: &str, attributes: Attributes) -> Result<Type, String> {
        if let Some(primitive) = PRIMITIVES.into_iter().find(|primitive| *primitive == name) {
            return Ok(Type::Primitive(primitive, attributes));
        }

        let mut names = [full_name(name, namespace), name.into()].into_iter();
        let known = names.find(|name| self.definitions.contains_key(name));
        known.map(Type::Named).ok_or_else(|| {
            format!("the type '{name}' is not defined before its use, or in a reference")
        })
    }

    fn parse_object(
        &mut self,
        mut attributes: Attributes,
        namespace: &str,
    ) -> Result<Type, String> {
        let keyword = match take(&mut attributes, "type", "a type")? {
            Value::String(keyword) => keyword,
            nested => return self.parse(nested, namespace),
        };

        match keyword.as_str() {
            "record" | "error" | "enum" | "fixed" => self.define(keyword, attributes, namespace),
            "array" => {
                let items = self.parse(take(&mut attributes, "items", "an array")?, namespace)?;
                Ok(Type::Array(items.into(), attributes))
            }
            "map" => {
                let values = self.parse(take(&mut attributes, "values", "a map")?, namespace)?;
                Ok(Type::Map(values.into(), attributes))
            }
            name => self.by_name(name, namespace, attributes),
        }
    }

    fn define(
        &mut self,
        keyword: String,
        mut attributes: Attributes,
        outer: &str,
    ) -> Result<Type, String> {
        let name = text(take(&mut attributes, "name", &format!("a type '{keyword}'"))?)?;
        let namespace = attributes.remove("namespace");
        let name = full_name(&name, namespace.as_ref().and_then(Value::as_str).unwrap_or(outer));
        if name.len() > NAME_BYTES {
            return Err(format!("a name has more than {NAME_BYTES} bytes"));
        }

        // Several references may each define a type that they share.
        if !self.is_in_reference && self.definitions.get(&name).is_some_and(|it| !it.is_referenced)
        {
            return Err(format!("the type '{name}' is defined twice"));
        }

        let member = match keyword.as_str() {
            "enum" => "symbols",
            "fixed" => "size",
            _ => "fields",
        };
        let contents = take(&mut attributes, member, &format!("'{name}'"))?;
        let is_referenced = self.is_in_reference;
        let definition = Definition { keyword, shape: Shape::Fixed(0), attributes, is_referenced };
        self.definitions.insert(name.clone(), definition);

        let shape = self.parse_shape(member, contents, &name)?;
        self.definitions.get_mut(&name).expect("it was inserted").shape = shape;
        Ok(Type::Named(name))
    }

    fn parse_shape(&mut self, member: &str, contents: Value, name: &str) -> Result<Shape, String> {
        match (member, contents) {
            ("size", Value::Number(size)) if size.is_u64() => {
                Ok(Shape::Fixed(size.as_u64().unwrap_or(0)))
            }
            ("symbols", Value::Array(symbols)) => {
                symbols.into_iter().map(text).collect::<Result<_, _>>().map(Shape::Enum)
            }
            ("fields", Value::Array(fields)) => {
                let fields = fields.into_iter().map(|field| self.parse_field(field, name));
                fields.collect::<Result<_, _>>().map(Shape::Record)
            }
            _ => Err(format!("`{member}` of '{name}' is invalid")),
        }
    }

    fn parse_field(&mut self, field: Value, record: &str) -> Result<Field, String> {
        let Value::Object(mut attributes) = field else {
            return Err(format!("a field of '{record}' is no object"));
        };

        let name = text(take(&mut attributes, "name", &format!("a field of '{record}'"))?)?;
        let of = take(&mut attributes, "type", &format!("the field '{name}' of '{record}'"))?;
        Ok(Field { name, of: self.parse(of, split(record).0)?, attributes })
    }
}

fn take(attributes: &mut Attributes, name: &str, owner: &str) -> Result<Value, String> {
    attributes.remove(name).ok_or_else(|| format!("{owner} lacks `{name}`"))
}

fn text(value: Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text),
        other => Err(format!("{other} is no name")),
    }
}

/// Replaces the comments, which Java's parser allows, by their line feeds and a space.
fn without_comments(text: &str) -> String {
    let mut json = String::with_capacity(text.len());
    let mut rest = text;
    let mut is_in_string = false;
    let mut is_escaped = false;

    while let Some(next) = rest.chars().next() {
        let comment = match rest.get(..2).filter(|_| !is_in_string) {
            Some("//") => Some(rest.split_once('\n').map_or(rest.len(), |(line, _)| line.len())),
            Some("/*") => rest[2..].find("*/").map(|end| end + 4).or(Some(0)),
            _ => None,
        };

        match comment {
            // It has no end, so the parser will refuse it.
            Some(0) => return json + rest,
            Some(bytes) => json.extend(rest[..bytes].matches('\n').chain([" "])),
            None => {
                is_in_string ^= next == '"' && !is_escaped;
                is_escaped = next == '\\' && !is_escaped;
                json.push(next);
            }
        }
        rest = &rest[comment.unwrap_or(next.len_utf8())..];
    }
    json
}
