//! Whether a reader's JSON Schema accepts every value that a writer's does.
//!
//! That cannot be decided for all schemas, so whatever is not shown to be safe counts as
//! incompatible. As in Confluent's registry, `oneOf` is read like `anyOf`.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::json::documents::{Documents, Node};
use crate::json::limits::{self, TYPES};

/// The bounds of one comparison: its depth, its steps, and the reasons that it collects.
const DEPTH: usize = 400;
const STEPS: usize = 500_000;
const REASONS: usize = 20;

const CHOICES: [&str; 2] = ["anyOf", "oneOf"];
/// The keywords that the writer must have just as the reader has them, with those that they depend on.
const OPAQUE: [&[&str]; 10] = [
    &["$dynamicRef"],
    &["$recursiveRef"],
    &["contains", "minContains", "maxContains"],
    &["dependencies"],
    &["dependentRequired"],
    &["dependentSchemas"],
    &["if", "then", "else"],
    &["not"],
    &["propertyNames"],
    &[
        "unevaluatedItems",
        "unevaluatedProperties",
        "properties",
        "items",
        "prefixItems",
        "allOf",
        "anyOf",
        "oneOf",
    ],
];

/// Schemas that all hold for a written value, and the choices in them that were made already.
#[derive(Clone)]
struct Written<'a> {
    all: Vec<Node<'a>>,
    chosen: Vec<*const Value>,
}

/// A reader, a writer and a type.
type Question = (*const Value, Vec<*const Value>, &'static str);

struct Comparison<'a> {
    reader: &'a Documents<'a>,
    writer: &'a Documents<'a>,
    /// The questions that are answered or being answered, also in the order in which they came.
    asked: BTreeSet<Question>,
    order: Vec<Question>,
    reasons: Vec<String>,
    depth: usize,
    steps: usize,
}

type Done = Result<(), String>;

pub(super) fn compare<'a>(
    reader: &'a Documents<'a>,
    writer: &'a Documents<'a>,
) -> Result<Vec<String>, String> {
    let mut comparison = Comparison {
        reader,
        writer,
        asked: BTreeSet::new(),
        order: Vec::new(),
        reasons: Vec::new(),
        depth: 0,
        steps: 0,
    };

    comparison.values(reader.main, vec![writer.main], "#")?;

    let mut seen = BTreeSet::new();
    comparison.reasons.retain(|reason| seen.insert(reason.clone()));
    Ok(comparison.reasons)
}

impl<'a> Comparison<'a> {
    /// Compares the schemas of one value, for each type that it may have.
    fn values(&mut self, reader: Node<'a>, writers: Vec<Node<'a>>, path: &str) -> Done {
        let written = self.with(Written { all: Vec::new(), chosen: Vec::new() }, writers)?;

        TYPES.into_iter().try_for_each(|kind| self.check(reader, &written, kind, path))
    }

    /// Adds schemas to those of a written value, with all that they include.
    fn with(
        &self,
        mut written: Written<'a>,
        mut more: Vec<Node<'a>>,
    ) -> Result<Written<'a>, String> {
        while let Some(node) = more.pop() {
            if written.all.iter().any(|known| std::ptr::eq(known.value, node.value)) {
                continue;
            }
            if written.all.len() > DEPTH {
                return Err(format!("more than {DEPTH} schemas apply to one value"));
            }

            written.all.push(node);
            more.extend(self.writer.target(node)?);
            more.extend(node.list("allOf"));
        }
        Ok(written)
    }

    fn check(
        &mut self,
        reader: Node<'a>,
        written: &Written<'a>,
        kind: &'static str,
        path: &str,
    ) -> Done {
        let is_written = written.all.iter().all(|node| limits::allows(node.value, kind));
        if !is_written || *reader.value == true {
            return Ok(());
        }

        let writers = written.all.iter().map(|node| node.value as *const Value).collect();
        let question: Question = (reader.value, writers, kind);
        if !self.asked.insert(question.clone()) {
            return Ok(());
        }
        self.order.push(question);

        self.steps += 1;
        self.depth += 1;
        if self.depth > DEPTH || self.steps > STEPS {
            return Err("they are too large or nested too deeply".into());
        }

        match open_choice(written) {
            Some((choice, branches)) => {
                for branch in branches {
                    let mut narrowed = self.with(written.clone(), vec![branch])?;
                    narrowed.chosen.push(choice);

                    match narrowed.all.len() > written.all.len() {
                        true => self.check(reader, &narrowed, kind, path)?,
                        false => self.keywords(reader, &narrowed, kind, path)?,
                    }
                }
            }
            None => self.keywords(reader, written, kind, path)?,
        }

        self.depth -= 1;
        Ok(())
    }

    fn keywords(
        &mut self,
        reader: Node<'a>,
        written: &Written<'a>,
        kind: &'static str,
        path: &str,
    ) -> Done {
        if !limits::allows(reader.value, kind) {
            let why = match reader.value {
                Value::Bool(_) => "the writer allows it, and the reader does not".into(),
                _ => format!(
                    "the writer allows a value of type {}, and the reader does not",
                    type_name(kind)
                ),
            };
            self.add(path, &why);
            return Ok(());
        }

        for why in limits::exceeded(reader.value, &written.all, kind) {
            self.add(path, &why);
        }
        for part in self.reader.target(reader)?.into_iter().chain(reader.list("allOf")) {
            self.check(part, written, kind, path)?;
        }
        for keyword in CHOICES.into_iter().filter(|keyword| reader.get(keyword).is_some()) {
            self.some_branch(reader.list(keyword), written, kind, path)?;
        }
        self.opaque_keywords(reader, &written.all, path)?;

        match kind {
            "object" => self.properties(reader, &written.all, path),
            "array" => self.items(reader, &written.all, path),
            _ => Ok(()),
        }
    }

    /// Checks that one of the reader's branches accepts the value. If none does, the reasons are
    /// those of the branch that comes closest.
    fn some_branch(
        &mut self,
        branches: Vec<Node<'a>>,
        written: &Written<'a>,
        kind: &'static str,
        path: &str,
    ) -> Done {
        let earlier = std::mem::take(&mut self.reasons);
        let mut closest = vec![format!(
            "at {path}, no branch of the reader allows a value of type {}",
            type_name(kind)
        )];
        let fitting = branches.into_iter().filter(|branch| limits::allows(branch.value, kind));

        for (tried, branch) in fitting.enumerate() {
            let asked = self.order.len();
            self.check(branch, written, kind, path)?;

            let reasons = std::mem::take(&mut self.reasons);
            if tried == 0 || reasons.len() < closest.len() {
                closest = reasons;
            }
            if closest.is_empty() {
                break;
            }

            self.forget_from(asked);
        }

        self.reasons = earlier;
        self.reasons.extend(closest.into_iter().take(REASONS.saturating_sub(self.reasons.len())));
        Ok(())
    }

    fn opaque_keywords(&mut self, reader: Node<'a>, writers: &[Node<'a>], path: &str) -> Done {
        for group in OPAQUE {
            let is_restricting = |keyword: &&&str| {
                let restricts_if_true = matches!(**keyword, "not" | "contains");
                reader.get(keyword).is_some_and(|it| restricts_if_true || *it.value != true)
            };
            let heads = if group[0].starts_with("unevaluated") { &group[..2] } else { group };
            let Some(keyword) = heads.iter().find(is_restricting) else { continue };

            let mut is_kept = false;
            for writer in writers {
                is_kept |= self.are_equal(reader, *writer, group)?;
            }
            if !is_kept {
                self.add(path, &format!("the reader's {keyword} differs from the writer's"));
            }
        }
        Ok(())
    }

    /// Returns whether two schemas have the same in these keywords, also where their `$ref`s lead.
    fn are_equal(
        &self,
        reader: Node<'a>,
        writer: Node<'a>,
        keywords: &[&str],
    ) -> Result<bool, String> {
        let is_anything = |value: &Value| *value == true || *value == Value::Object(Map::new());
        let differ = |keyword: &&str| match (reader.value.get(keyword), writer.value.get(keyword)) {
            (Some(one), Some(other)) if is_anything(one) => !is_anything(other),
            (one, other) => one != other,
        };
        if keywords.iter().any(differ) {
            return Ok(false);
        }

        let pairs =
            |keyword: &&str| reader.schemas_in(keyword).into_iter().zip(writer.schemas_in(keyword));
        let mut pending: Vec<_> = keywords.iter().flat_map(pairs).collect();
        let mut followed = BTreeSet::new();

        while let Some((reader, writer)) = pending.pop() {
            pending.extend(reader.children().into_iter().zip(writer.children()));

            if let Some((reader, writer)) =
                self.reader.target(reader)?.zip(self.writer.target(writer)?)
                && followed.insert(reader.value as *const Value)
            {
                if reader.value != writer.value {
                    return Ok(false);
                }
                pending.push((reader, writer));
            }
        }
        Ok(true)
    }

    fn properties(&mut self, reader: Node<'a>, writers: &[Node<'a>], path: &str) -> Done {
        let required = |node: Node<'a>| {
            node.value["required"].as_array().into_iter().flatten().filter_map(Value::as_str)
        };
        let written: BTreeSet<&str> = writers.iter().copied().flat_map(required).collect();
        for name in required(reader).filter(|name| !written.contains(name)) {
            self.add(&format!("{path}/{name}"), "the reader requires it, and the writer does not");
        }

        // Patterns are not matched, so the rules below would refuse even an equal schema.
        let has_patterns =
            writers.iter().chain([&reader]).any(|node| node.get("patternProperties").is_some());
        for writer in writers.iter().filter(|_| has_patterns) {
            if self.are_equal(
                reader,
                *writer,
                &["properties", "patternProperties", "additionalProperties"],
            )? {
                return Ok(());
            }
        }

        let others = reader.get("additionalProperties").unwrap_or(Node::ANYTHING);
        let declared = writers.iter().chain([&reader]).flat_map(|node| node.members("properties"));

        for name in BTreeSet::from_iter(declared.map(|(name, _)| name)) {
            let path = format!("{path}/{name}");
            let read = reader.member("properties", name).unwrap_or(others);
            let written: Vec<Node<'a>> =
                writers.iter().filter_map(|it| property(*it, name)).collect();

            if written.iter().all(|it| *it.value == true) && !self.accepts_anything(read, &path)? {
                let why = "the reader restricts this property, and the writer's object is open, so it \
                           may have any value there; close objects with additionalProperties: false";
                self.add(&path, why);
            } else {
                self.values(read, written, &path)?;
            }
        }

        self.undeclared_properties(reader, others, writers, path)
    }

    fn undeclared_properties(
        &mut self,
        reader: Node<'a>,
        others: Node<'a>,
        writers: &[Node<'a>],
        path: &str,
    ) -> Done {
        const PATTERNS: &str = "patternProperties";

        for (pattern, read) in reader.members(PATTERNS) {
            let written = writers.iter().filter_map(|it| it.member(PATTERNS, pattern)).collect();
            self.values(read, written, &format!("{path}/{pattern}"))?;
        }
        for (pattern, written) in writers.iter().flat_map(|it| it.members(PATTERNS)) {
            if reader.member(PATTERNS, pattern).is_none() {
                self.values(others, vec![written], &format!("{path}/{pattern}"))?;
            }
        }

        let written = writers.iter().filter_map(|it| it.get("additionalProperties")).collect();
        self.values(others, written, &format!("{path}/(any other property)"))
    }

    fn accepts_anything(&mut self, reader: Node<'a>, path: &str) -> Result<bool, String> {
        let earlier = std::mem::take(&mut self.reasons);
        let asked = self.order.len();
        self.values(reader, Vec::new(), path)?;

        let accepts = std::mem::replace(&mut self.reasons, earlier).is_empty();
        if !accepts {
            self.forget_from(asked);
        }
        Ok(accepts)
    }

    fn items(&mut self, reader: Node<'a>, writers: &[Node<'a>], path: &str) -> Done {
        let longest =
            writers.iter().chain([&reader]).map(|node| tuple(*node).0.len()).max().unwrap_or(0);

        for index in 0..=longest {
            let item = |node: Node<'a>| {
                let (first, rest) = tuple(node);
                first.get(index).map(|value| node.inner(value)).or(rest)
            };
            let path = if index < longest {
                format!("{path}/{index}")
            } else {
                format!("{path}/(any item)")
            };

            let written = writers.iter().copied().filter_map(item).collect();
            self.values(item(reader).unwrap_or(Node::ANYTHING), written, &path)?;
        }
        Ok(())
    }

    /// Forgets the questions of a failed trial. Their answers were no, or have relied on one that was.
    fn forget_from(&mut self, first: usize) {
        for question in self.order.drain(first..) {
            self.asked.remove(&question);
        }
    }

    fn add(&mut self, path: &str, why: &str) {
        if self.reasons.len() < REASONS {
            self.reasons.push(format!("at {path}, {why}"));
        }
    }
}

/// Returns a choice of the writer that was not made yet, with its branches.
fn open_choice<'a>(written: &Written<'a>) -> Option<(*const Value, Vec<Node<'a>>)> {
    let mut all = written.all.iter().flat_map(|node| CHOICES.map(|keyword| (node, keyword)));

    all.find_map(|(node, keyword)| {
        let choice: *const Value = node.value.get(keyword)?;
        (!written.chosen.contains(&choice)).then(|| (choice, node.list(keyword)))
    })
}

/// Returns the schema that surely holds for a property. Patterns are not matched, so with any of
/// them an undeclared property may have any value.
fn property<'a>(object: Node<'a>, name: &str) -> Option<Node<'a>> {
    let has_patterns = object.members("patternProperties").next().is_some();

    object
        .member("properties", name)
        .or(object.get("additionalProperties").filter(|_| !has_patterns))
}

/// Returns the schemas of the first items of an array, and that of the others.
fn tuple(array: Node<'_>) -> (&[Value], Option<Node<'_>>) {
    match (array.value["prefixItems"].as_array(), array.value["items"].as_array()) {
        (Some(first), _) => (first, array.get("items")),
        (None, Some(first)) => (first, array.get("additionalItems")),
        (None, None) => (&[], array.get("items")),
    }
}

fn type_name(kind: &str) -> &str {
    if kind == "fraction" { "number" } else { kind }
}
