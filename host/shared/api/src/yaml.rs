//! A YAML reader that tracks the position of every value, and a writer for manifests.
//!
//! It reads YAML 1.2 (core schema), and therefore also JSON. `yes`, `on` and numbers with leading zeros are strings.
//! Anchors, aliases and merge keys (`<<`) are supported, with limits on the values, bytes and depth that they expand
//! to. A duplicate field is an error.

mod write;

use std::{borrow::Cow, collections::HashMap, sync::Arc};

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span, StrInput, Tag};
use serde_json::{Map, Number, Value};
use thiserror::Error;

pub use crate::yaml::write::{WriteError, write};

/// A YAML document, or a subtree of one. Clones share the content.
#[derive(Clone, Debug)]
pub struct Document {
    root: Node,
}

/// A position in the source text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The 1-based line.
    pub line: u32,
    /// The 1-based column, in characters.
    pub column: u32,
}

/// One segment of a path to a nested value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A field of an object.
    Field(String),
    /// A 0-based list index.
    Item(usize),
}

/// An error from reading YAML.
#[derive(Debug, Error)]
#[error("not valid YAML: {message}")]
pub struct InvalidYaml {
    /// The position of the error.
    pub position: Position,
    /// A hint for fixing the error, if the cause is known.
    pub hint: Option<&'static str>,
    /// The name of the field, if the error is a duplicate field.
    pub duplicate: Option<String>,
    message: String,
}

/// The limit on the total number of nodes that a file's aliases expand to.
const MAX_ALIASED_NODES: usize = 100_000;
/// The limit on the total size of the names and strings that a file's aliases expand to.
const MAX_ALIASED_BYTES: usize = 16 << 20;
/// The nesting limit. It must stay below the recursion limit of `serde_json`, which reads the objects back.
const MAX_DEPTH: usize = 100;

/// Reads all documents in `text`, skipping empty ones.
pub fn read(text: &str) -> Result<Vec<Document>, InvalidYaml> {
    let mut documents = Vec::new();
    read_each(text, &mut |document| documents.push(document))?;
    Ok(documents)
}

/// Like [`read`], but holds only one document at a time. An error can follow valid documents.
pub fn read_each(text: &str, visit: &mut dyn FnMut(Document)) -> Result<(), InvalidYaml> {
    reject_nul(text)?;
    let mut reader = Reader {
        parser: Parser::new_from_str(text),
        anchors: HashMap::new(),
        aliased: Size::default(),
    };
    loop {
        let (event, span) = reader.next()?;
        match event {
            Event::StreamEnd => return Ok(()),
            Event::DocumentStart(_) | Event::DocumentEnd | Event::StreamStart | Event::Nothing => {}
            event => {
                let root = reader.node(event, span, 0)?;
                if !matches!(root.content, Content::Scalar(Value::Null)) {
                    visit(Document { root });
                }
                reader.anchors.clear();
            }
        }
    }
}

/// Rejects NUL characters. The parser treats one as the end of the input and would silently drop the rest.
fn reject_nul(text: &str) -> Result<(), InvalidYaml> {
    let Some((before, _)) = text.split_once('\0') else {
        return Ok(());
    };
    let line = u32::try_from(before.split('\n').count()).unwrap_or(u32::MAX);
    let error = InvalidYaml::new(
        Position { line, column: 1 },
        "the line contains a NUL character".to_owned(),
    );
    Err(error.hint("remove it; a file that was only partly written can end in NUL characters"))
}

// === impl Document ===

impl Document {
    /// Returns the position of the document's first value.
    pub fn start(&self) -> Position {
        self.root.position
    }

    /// Returns the position of the field name or list item at `path`. If the path does not exist, returns the position
    /// of its deepest existing ancestor.
    pub fn position(&self, path: &[Step]) -> Position {
        let mut node = &self.root;
        let mut position = node.position;
        for step in path {
            let next = match (step, &node.content) {
                (Step::Field(name), Content::Map(fields)) => fields
                    .iter()
                    .find(|field| field.name == *name)
                    .map(|field| (field.position, &field.value)),
                (Step::Item(index), Content::List(items)) => items.get(*index).map(|item| (item.position, item)),
                _ => None,
            };
            let Some((found, inner)) = next else { break };
            position = found;
            node = inner;
        }
        position
    }

    /// Returns the items of the list in the top-level field `name`.
    pub fn items(&self, name: &str) -> Vec<Self> {
        let Content::Map(fields) = &self.root.content else {
            return Vec::new();
        };
        match fields
            .iter()
            .find(|field| field.name == name)
            .map(|field| &field.value.content)
        {
            Some(Content::List(items)) => items.iter().map(|item| Self { root: item.clone() }).collect(),
            _ => Vec::new(),
        }
    }

    /// Calls `visit` for every field and list item with the state of its parent, its name or index, and its position.
    /// `visit` returns the state for the children, or `None` to skip them.
    pub fn walk<T>(&self, root: &T, visit: &mut impl FnMut(&T, &str, Position) -> Option<T>) {
        self.root.walk(root, visit);
    }

    /// Returns the document without positions.
    pub fn to_value(&self) -> Value {
        self.root.to_value()
    }

    /// Converts the document to a value without positions.
    pub fn into_value(self) -> Value {
        self.to_value()
    }
}

#[derive(Clone, Debug)]
struct Node {
    position: Position,
    content: Content,
}

#[derive(Clone, Debug)]
enum Content {
    Scalar(Value),
    // Shared, so that nested anchors do not copy their content once per level.
    List(Arc<[Node]>),
    Map(Arc<[Field]>),
}

#[derive(Clone, Debug)]
struct Field {
    name: String,
    position: Position,
    value: Node,
}

/// The fields of a map that is being read.
#[derive(Default)]
struct FieldList {
    fields: Vec<Field>,
    /// The positions by name. It is empty while a search of the list is cheaper.
    index: HashMap<String, Position>,
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: HashMap<usize, Node>,
    aliased: Size,
}

/// The size of a value with its aliases expanded.
#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    bytes: usize,
    depth: usize,
}

// === impl Node ===

impl Node {
    fn to_value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => Value::Array(items.iter().map(Self::to_value).collect()),
            Content::Map(fields) => Value::Object(
                fields
                    .iter()
                    .map(|f| (f.name.clone(), f.value.to_value()))
                    .collect::<Map<_, _>>(),
            ),
        }
    }

    fn walk<T>(&self, parent: &T, visit: &mut impl FnMut(&T, &str, Position) -> Option<T>) {
        match &self.content {
            Content::Scalar(_) => {}
            Content::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    if let Some(state) = visit(parent, &index.to_string(), item.position) {
                        item.walk(&state, visit);
                    }
                }
            }
            Content::Map(fields) => {
                for field in fields.iter() {
                    if let Some(state) = visit(parent, &field.name, field.position) {
                        field.value.walk(&state, visit);
                    }
                }
            }
        }
    }

    /// Adds this node, placed at `depth`, to `size`.
    fn measure(&self, depth: usize, size: &mut Size) {
        size.nodes += 1;
        size.depth = size.depth.max(depth);
        match &self.content {
            Content::Scalar(value) => size.bytes += value.as_str().map_or(0, str::len),
            Content::List(items) => items.iter().for_each(|item| item.measure(depth + 1, size)),
            Content::Map(fields) => {
                for field in fields.iter() {
                    size.bytes += field.name.len();
                    field.value.measure(depth + 1, size);
                }
            }
        }
    }
}

// === impl FieldList ===

impl FieldList {
    const MAX_SEARCHED: usize = 16;

    fn find_position(&mut self, name: &str) -> Option<Position> {
        if self.fields.len() <= Self::MAX_SEARCHED {
            return self
                .fields
                .iter()
                .find(|field| field.name == name)
                .map(|field| field.position);
        }
        self.index.extend(
            self.fields[self.index.len()..]
                .iter()
                .map(|field| (field.name.clone(), field.position)),
        );
        self.index.get(name).copied()
    }
}

// === impl Reader ===

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), InvalidYaml> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => Err(error.into()),
            None => Ok((Event::StreamEnd, Span::default())),
        }
    }

    fn node(&mut self, event: Event<'a>, span: Span, depth: usize) -> Result<Node, InvalidYaml> {
        let position = Position::from(span.start);
        if depth > MAX_DEPTH {
            return Err(InvalidYaml::new(
                position,
                format!("nested more than {MAX_DEPTH} levels deep"),
            ));
        }
        let (anchor, content) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                (anchor, Content::Scalar(scalar(text, style, tag.as_deref(), position)?))
            }
            Event::SequenceStart(anchor, _) => (anchor, Content::List(self.list(depth)?.into())),
            Event::MappingStart(anchor, _) => (anchor, Content::Map(self.map(depth)?.into())),
            Event::Alias(id) => return self.alias(id, position, depth),
            other => return Err(InvalidYaml::new(position, format!("unexpected {other:?}"))),
        };
        let node = Node { position, content };
        if anchor > 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn alias(&mut self, id: usize, position: Position, depth: usize) -> Result<Node, InvalidYaml> {
        let Some(node) = self.anchors.get(&id) else {
            return Err(InvalidYaml::new(
                position,
                "an alias refers to a value that contains it".to_owned(),
            ));
        };
        node.measure(depth, &mut self.aliased);
        let limit = match self.aliased {
            Size { nodes, .. } if nodes > MAX_ALIASED_NODES => format!("{MAX_ALIASED_NODES} values"),
            Size { bytes, .. } if bytes > MAX_ALIASED_BYTES => format!("{MAX_ALIASED_BYTES} bytes"),
            Size { depth, .. } if depth > MAX_DEPTH => format!("{MAX_DEPTH} levels of nesting"),
            _ => return Ok(node.clone()),
        };
        let error = InvalidYaml::new(position, format!("aliases expand to more than the limit of {limit}"));
        Err(error.hint("use fewer aliases, or split the file"))
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Node>, InvalidYaml> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(items),
                (event, span) => items.push(self.node(event, span, depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Vec<Field>, InvalidYaml> {
        let mut list = FieldList::default();
        let mut merged: Vec<Field> = Vec::new();
        loop {
            let (event, span) = self.next()?;
            let position = Position::from(span.start);
            let (name, style) = match event {
                Event::MappingEnd => break,
                Event::Scalar(name, style, ..) => (name, style),
                _ => {
                    let error = InvalidYaml::new(position, "the name of a field must be a string".to_owned());
                    return Err(error.hint("quote a value that starts with `{{`, or render the file with Helm first"));
                }
            };
            if style == ScalarStyle::Plain
                && let Some(blank) = name.chars().next().filter(|c| is_unicode_blank(*c))
            {
                let message = format!("the line is indented with U+{:04X} instead of spaces", u32::from(blank));
                return Err(InvalidYaml::new(position, message).hint("replace these characters with spaces"));
            }
            let (event, span) = self.next()?;
            let value = self.node(event, span, depth + 1)?;
            if name == "<<" && style == ScalarStyle::Plain {
                merge(&mut merged, &value)?;
                continue;
            }
            let name = Cow::into_owned(name);
            if let Some(first) = list.find_position(&name) {
                let message = format!("duplicate field `{name}`, first set on line {}", first.line);
                let hint = match name.as_str() {
                    "apiVersion" | "kind" if depth == 0 => "separate the objects with a `---` line",
                    _ => "remove one of the two",
                };
                return Err(InvalidYaml {
                    duplicate: Some(name),
                    ..InvalidYaml::new(position, message).hint(hint)
                });
            }
            list.fields.push(Field { name, position, value });
        }
        for field in merged {
            if list.find_position(&field.name).is_none() {
                list.fields.push(field);
            }
        }
        Ok(list.fields)
    }
}

/// Returns true if `c` looks like indentation but is not YAML whitespace, as in text copied from a web page.
fn is_unicode_blank(c: char) -> bool {
    !c.is_ascii() && (c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}'))
}

fn merge(into: &mut Vec<Field>, value: &Node) -> Result<(), InvalidYaml> {
    match &value.content {
        Content::Map(fields) => into.extend_from_slice(fields),
        Content::List(items) => {
            for item in items.iter() {
                merge(into, item)?;
            }
        }
        Content::Scalar(_) => {
            return Err(InvalidYaml::new(
                value.position,
                "`<<` must be followed by an object".to_owned(),
            ));
        }
    }
    Ok(())
}

fn scalar(text: Cow<'_, str>, style: ScalarStyle, tag: Option<&Tag>, position: Position) -> Result<Value, InvalidYaml> {
    match tag {
        Some(tag) if tag.is_yaml_core_schema() && tag.suffix == "str" => return Ok(text.into()),
        Some(tag) if tag.is_yaml_core_schema() => {}
        Some(tag) if tag.handle == "!" && tag.suffix.is_empty() => return Ok(text.into()),
        Some(_) => {
            // The tag is not quoted, because it may be a password that starts with `!`.
            let error = InvalidYaml::new(position, "the tag is not supported".to_owned());
            return Err(error.hint("quote a value that starts with `!`"));
        }
        None => {}
    }
    let plain = style == ScalarStyle::Plain || tag.is_some();
    Ok(if plain { resolve(text) } else { text.into() })
}

/// Resolves a plain scalar according to the YAML 1.2 core schema.
fn resolve(text: Cow<'_, str>) -> Value {
    match &*text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" => return Value::Bool(true),
        "false" | "False" | "FALSE" => return Value::Bool(false),
        _ => {}
    }
    number(&text).map_or_else(|| text.into(), Value::Number)
}

fn number(text: &str) -> Option<Number> {
    if let Some(digits) = text.strip_prefix("0x") {
        return u64::from_str_radix(digits, 16)
            .ok()
            .filter(|_| !digits.starts_with('+'))
            .map(Number::from);
    }
    if let Some(digits) = text.strip_prefix("0o") {
        return u64::from_str_radix(digits, 8)
            .ok()
            .filter(|_| !digits.starts_with('+'))
            .map(Number::from);
    }
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let first = unsigned.bytes().next()?;
    let leading_zero = unsigned.len() > 1 && first == b'0' && unsigned.as_bytes()[1].is_ascii_digit();
    if leading_zero || !(first.is_ascii_digit() || first == b'.') {
        return None;
    }
    if unsigned.bytes().all(|b| b.is_ascii_digit()) {
        if let Ok(whole) = text.parse::<i64>() {
            return Some(Number::from(whole));
        }
        if let Ok(whole) = text.parse::<u64>() {
            return Some(Number::from(whole));
        }
    }
    let decimal = unsigned
        .bytes()
        .all(|b| b.is_ascii_digit() || matches!(b, b'.' | b'e' | b'E' | b'+' | b'-'));
    if !decimal || unsigned == "." {
        return None;
    }
    text.parse::<f64>().ok().and_then(Number::from_f64)
}

// === impl InvalidYaml ===

impl InvalidYaml {
    fn new(position: Position, message: String) -> Self {
        Self {
            position,
            hint: None,
            duplicate: None,
            message,
        }
    }

    fn hint(self, hint: &'static str) -> Self {
        Self {
            hint: Some(hint),
            ..self
        }
    }
}

impl From<ScanError> for InvalidYaml {
    fn from(error: ScanError) -> Self {
        Self::new(Position::from(*error.marker()), error.info().to_owned())
    }
}

// === impl Position ===

impl From<Marker> for Position {
    fn from(marker: Marker) -> Self {
        let clamp = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Self {
            line: clamp(marker.line()).max(1),
            column: clamp(marker.col()).saturating_add(1),
        }
    }
}

#[cfg(test)]
mod tests;
