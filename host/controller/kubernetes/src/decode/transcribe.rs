//! Rewrites one object as compact JSON while it is being parsed.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// An object's JSON without the fields that are never stored, plus the metadata collected while parsing.
#[derive(Debug, Default)]
pub(crate) struct Transcribed {
    pub(crate) name: Option<String>,
    pub(crate) namespace: Option<String>,
    /// Empty if the object has no resource version.
    pub(crate) resource_version: String,
    /// Whether the object has the annotation that marks the end of a streaming list's initial events.
    pub(crate) ends_initial_events: bool,
    /// Whether `json` is incomplete because the nesting exceeds [`MAX_DEPTH`].
    pub(crate) too_deep: bool,
    pub(crate) json: String,
}

/// A deserialization seed that reads one object and sets its `apiVersion` and `kind`.
#[derive(Clone, Copy)]
pub(crate) struct Transcribe<'a> {
    pub(crate) api_version: &'a str,
    pub(crate) kind: &'a str,
}

/// The location of a map within an object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Location {
    Root,
    Metadata,
    Annotations,
    Nested,
}

struct Writer<'a> {
    into: &'a mut Transcribed,
    location: Location,
    /// The number of enclosing lists and maps.
    depth: usize,
}

/// A seed that writes a metadata string and also captures it.
struct CapturedString<'a> {
    json: &'a mut String,
    text: &'a mut Option<String>,
}

// === impl Transcribe ===

impl<'de> DeserializeSeed<'de> for Transcribe<'_> {
    type Value = Transcribed;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Transcribed, D::Error> {
        let mut transcribed = Transcribed::default();
        let json = &mut transcribed.json;
        json.push_str("{\"apiVersion\":");
        string(json, self.api_version);
        json.push_str(",\"kind\":");
        string(json, self.kind);
        deserializer.deserialize_map(Writer {
            into: &mut transcribed,
            location: Location::Root,
            depth: 0,
        })?;
        Ok(transcribed)
    }
}

// === impl Writer ===

impl<'de> DeserializeSeed<'de> for Writer<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.depth > MAX_DEPTH {
            self.into.too_deep = true;
            // Skipping a value is not subject to the recursion limit.
            return deserializer.deserialize_ignored_any(IgnoredAny).map(|_| ());
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Writer<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.into.json.push_str("null");
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.into.json.push_str(if value { "true" } else { "false" });
        Ok(())
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        number(&mut self.into.json, value.into());
        Ok(())
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        number(&mut self.into.json, value.into());
        Ok(())
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<(), E> {
        let value = serde_json::Number::from_f64(value).ok_or_else(|| E::custom("a number is not finite"))?;
        number(&mut self.into.json, value);
        Ok(())
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        string(&mut self.into.json, value);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let depth = self.depth + 1;
        self.into.json.push('[');
        let mut first = true;
        loop {
            let length = self.into.json.len();
            if !std::mem::take(&mut first) {
                self.into.json.push(',');
            }
            if items
                .next_element_seed(Writer {
                    into: self.into,
                    location: Location::Nested,
                    depth,
                })?
                .is_none()
            {
                self.into.json.truncate(length);
                break;
            }
        }
        self.into.json.push(']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let Self { into, location, depth } = self;
        let depth = depth + 1;
        // The root is already open, because `apiVersion` and `kind` have been written.
        let mut first = location != Location::Root;
        if first {
            into.json.push('{');
        }
        while let Some(name) = fields.next_key_seed(Name)? {
            let name = name.as_ref();
            match (location, name) {
                (Location::Root, "apiVersion" | "kind")
                | (Location::Metadata, "managedFields")
                | (Location::Annotations, LAST_APPLIED) => {
                    fields.next_value::<IgnoredAny>()?;
                    continue;
                }
                (Location::Metadata, "resourceVersion") => {
                    into.resource_version = fields.next_value::<Option<String>>()?.unwrap_or_default();
                    continue;
                }
                _ => {}
            }
            if !std::mem::take(&mut first) {
                into.json.push(',');
            }
            string(&mut into.json, name);
            into.json.push(':');
            match (location, name) {
                (Location::Root, "metadata") => {
                    fields.next_value_seed(Writer {
                        into,
                        location: Location::Metadata,
                        depth,
                    })?;
                }
                (Location::Metadata, "annotations") => {
                    fields.next_value_seed(Writer {
                        into,
                        location: Location::Annotations,
                        depth,
                    })?;
                }
                (Location::Metadata, "name") => {
                    fields.next_value_seed(CapturedString {
                        json: &mut into.json,
                        text: &mut into.name,
                    })?;
                }
                (Location::Metadata, "namespace") => {
                    fields.next_value_seed(CapturedString {
                        json: &mut into.json,
                        text: &mut into.namespace,
                    })?;
                }
                _ => {
                    into.ends_initial_events |= location == Location::Annotations && name == INITIAL_EVENTS_END;
                    fields.next_value_seed(Writer {
                        into,
                        location: Location::Nested,
                        depth,
                    })?;
                }
            }
        }
        into.json.push('}');
        Ok(())
    }
}

// === impl CapturedString ===

impl<'de> DeserializeSeed<'de> for CapturedString<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let text = <Option<String> as serde::Deserialize>::deserialize(deserializer).map_err(D::Error::custom)?;
        string(self.json, text.as_deref().unwrap_or_default());
        *self.text = text;
        Ok(())
    }
}

/// A field name, borrowed from the input unless it contains escapes.
struct Name;

impl<'de> DeserializeSeed<'de> for Name {
    type Value = std::borrow::Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for Name {
    type Value = std::borrow::Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Self::Value, E> {
        Ok(name.into())
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(name.to_owned().into())
    }
}

fn string(json: &mut String, text: &str) {
    // Fast path: most strings need no escaping.
    if text.bytes().all(|byte| byte >= 0x20 && byte != b'"' && byte != b'\\') {
        json.push('"');
        json.push_str(text);
        json.push('"');
    } else {
        json.push_str(&serde_json::to_string(text).expect("a string is always serializable"));
    }
}

fn number(json: &mut String, number: serde_json::Number) {
    use fmt::Write as _;
    write!(json, "{number}").expect("writing to a String cannot fail");
}

/// The maximum nesting of lists and maps. `serde_json` fails at 128 levels, which would discard the whole response.
const MAX_DEPTH: usize = 120;
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
const INITIAL_EVENTS_END: &str = "k8s.io/initial-events-end";
