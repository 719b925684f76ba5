//! A JSON Schema with its references, and where each `$ref` leads among them.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use quipu_registry::languages::Resolved;
use serde_json::Value;

/// The keywords whose values are instances, and not schemas.
const INSTANCES: [&str; 4] = ["const", "default", "enum", "examples"];
/// The keywords whose values map any names to schemas.
const MAPS: [&str; 6] =
    ["$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"];

/// A schema, or a part of one.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Value,
    /// The schema in which its fragments begin.
    root: &'a Value,
}

/// A schema and its references.
pub(super) struct Documents<'a> {
    pub(super) main: Node<'a>,
    /// The references by their names, and the schemas with an `$id` by that.
    by_name: BTreeMap<&'a str, &'a Value>,
    /// The schemas with an anchor, by the address of their root and the anchor.
    anchors: BTreeMap<(*const Value, &'a str), &'a Value>,
    /// The parts of the main schema that have a `$ref`.
    referring: Vec<Node<'a>>,
}

pub(super) fn parse(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|why| format!("it is not JSON: {why}"))
}

/// Returns the names and values of a schema, which comes first, and of its references.
pub(super) fn parse_all<'a>(schema: &Resolved<'a>) -> Result<Vec<(&'a str, Value)>, String> {
    let all = [("", schema.text)].into_iter().chain(schema.references.iter().copied());

    all.map(|(name, text)| Ok((name, parse(text)?))).collect()
}

impl<'a> Node<'a> {
    pub(super) const ANYTHING: Node<'static> = Node::whole(&Value::Bool(true));

    const fn whole(value: &'a Value) -> Node<'a> {
        Node { value, root: value }
    }

    /// Returns a schema inside this one.
    pub(super) fn inner(self, value: &'a Value) -> Node<'a> {
        if id_of(value).is_some() { Node::whole(value) } else { Node { value, ..self } }
    }

    pub(super) fn get(self, keyword: &str) -> Option<Node<'a>> {
        self.value.get(keyword).map(|value| self.inner(value))
    }

    /// Returns the schemas in a keyword with a list.
    pub(super) fn list(self, keyword: &str) -> Vec<Node<'a>> {
        let items = self.value[keyword].as_array().into_iter().flatten();

        items.map(|item| self.inner(item)).collect()
    }

    /// Returns the names and schemas in a keyword with an object.
    pub(super) fn members(
        self,
        keyword: &str,
    ) -> impl Iterator<Item = (&'a str, Node<'a>)> + use<'a> {
        let members = self.value[keyword].as_object().into_iter().flatten();

        members.map(move |(name, value)| (name.as_str(), self.inner(value)))
    }

    pub(super) fn member(self, keyword: &str, name: &str) -> Option<Node<'a>> {
        self.value[keyword].get(name).map(|value| self.inner(value))
    }

    /// Returns the schemas directly inside this one.
    pub(super) fn children(self) -> Vec<Node<'a>> {
        let keywords = self.value.as_object().into_iter().flatten();

        keywords.flat_map(|(keyword, _)| self.schemas_in(keyword)).collect()
    }

    pub(super) fn schemas_in(self, keyword: &str) -> Vec<Node<'a>> {
        match &self.value[keyword] {
            _ if INSTANCES.contains(&keyword) => Vec::new(),
            Value::Object(_) if MAPS.contains(&keyword) => {
                self.members(keyword).map(|(_, it)| it).collect()
            }
            Value::Array(_) => self.list(keyword),
            value @ Value::Object(_) => vec![self.inner(value)],
            _ => Vec::new(),
        }
    }
}

impl<'a> Documents<'a> {
    pub(super) fn new(all: &'a [(&'a str, Value)]) -> Documents<'a> {
        let mut documents = Documents {
            main: Node::whole(&all[0].1),
            by_name: BTreeMap::new(),
            anchors: BTreeMap::new(),
            referring: Vec::new(),
        };

        // The main schema comes last, so that its names win, and only its parts stay in the list.
        for (name, value) in all.iter().rev() {
            documents.referring.clear();
            documents.by_name.insert(name, value);
            documents.index(Node::whole(value));
        }
        documents
    }

    fn index(&mut self, node: Node<'a>) {
        let text = |keyword: &str| node.value[keyword].as_str();
        let old_anchor = text("$id").or(text("id")).and_then(|id| id.strip_prefix('#'));

        self.by_name.extend(id_of(node.value).map(|id| (id, node.value)));
        if let Some(anchor) = text("$anchor").or(text("$dynamicAnchor")).or(old_anchor) {
            self.anchors.insert((node.root, anchor), node.value);
        }
        self.referring.extend(text("$ref").map(|_| node));

        node.children().into_iter().for_each(|child| self.index(child));
    }

    pub(super) fn check_references(&self) -> Result<(), String> {
        self.referring.iter().try_for_each(|node| self.target(*node).map(drop))
    }

    /// Returns the schema that the `$ref` of a node names, if it has one.
    pub(super) fn target(&self, node: Node<'a>) -> Result<Option<Node<'a>>, String> {
        let Some(uri) = node.value["$ref"].as_str() else { return Ok(None) };
        let (name, fragment) = uri.split_once('#').unwrap_or((uri, ""));
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();

        let within = |root: &'a Value| {
            let anchor = || self.anchors.iter().find(|(key, _)| **key == (root, &fragment));
            let value = root.pointer(&fragment).or_else(|| anchor().map(|(_, value)| *value))?;
            Some(Node { value, root })
        };
        let found = match name {
            // Generators give parts an id, and still mean the whole schema.
            "" => within(node.root).or_else(|| within(self.main.value)),
            _ => self.document(name, node.root).and_then(within),
        };

        found.map(Some).ok_or_else(|| {
            format!("the $ref '{uri}' leads nowhere. No URL is read: register what it names, and list that in `references`")
        })
    }

    /// Returns the schema with a name, as it stands or relative to the id of `from`.
    fn document(&self, name: &str, from: &Value) -> Option<&'a Value> {
        let relative = name.trim_start_matches("./");
        let base = id_of(from).and_then(|id| id.rsplit_once('/'));
        let absolute = base.map(|(base, _)| format!("{base}/{relative}")).unwrap_or_default();

        let mut names = [name, relative, &absolute].into_iter().filter(|name| !name.is_empty());
        names.find_map(|name| self.by_name.get(name).copied())
    }
}

fn id_of(schema: &Value) -> Option<&str> {
    let id = schema.get("$id").or_else(|| schema.get("id"))?.as_str()?;

    Some(id.trim_end_matches('#')).filter(|id| !id.is_empty() && !id.contains('#'))
}
