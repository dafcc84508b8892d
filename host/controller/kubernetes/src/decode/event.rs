//! Decoding of watch events, one per line.

use std::fmt;

use serde::{
    Deserialize,
    de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor},
};

use crate::{
    ResourceVersion,
    decode::{
        MalformedResponse,
        transcribe::{Transcribe, Transcribed},
    },
    discovery::ServedResource,
    error::Status,
};

#[derive(Debug)]
pub(crate) enum Event {
    /// The object was added or modified. The two differ only in what the watcher has already seen.
    Upsert(Transcribed),
    /// The object was deleted, no longer matches the selectors, or can no longer be stored.
    Delete(Transcribed),
    /// All events up to this version have been sent.
    Bookmark {
        version: ResourceVersion,
        ends_initial_events: bool,
    },
    /// The server ended the watch with an error.
    Error(Status),
}

pub(crate) fn read_event(line: &[u8], served: &ServedResource) -> Result<Event, MalformedResponse> {
    let seed = Line(Transcribe {
        api_version: &served.api_version,
        kind: &served.kind,
    });
    let mut deserializer = serde_json::Deserializer::from_slice(line);
    let (kind, object) = seed.deserialize(&mut deserializer).map_err(MalformedResponse::Json)?;
    deserializer.end().map_err(MalformedResponse::Json)?;
    match kind.as_str() {
        "ADDED" | "MODIFIED" if object.is_storable(served) => Ok(Event::Upsert(object)),
        "ADDED" | "MODIFIED" | "DELETED" => Ok(Event::Delete(object)),
        "BOOKMARK" => Ok(Event::Bookmark {
            version: object.version(),
            ends_initial_events: object.ends_initial_events,
        }),
        "ERROR" => {
            let status = serde_json::from_str(&object.json).map_err(MalformedResponse::Json)?;
            Ok(Event::Error(status))
        }
        _ => Err(MalformedResponse::UnknownEvent(kind)),
    }
}

struct Line<'a>(Transcribe<'a>);

// === impl Line ===

impl<'de> DeserializeSeed<'de> for Line<'_> {
    type Value = (String, Transcribed);

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Line<'_> {
    type Value = (String, Transcribed);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event with `type` and `object`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut kind = None;
        let mut object = None;
        while let Some(name) = fields.next_key()? {
            match name {
                Field::Type => kind = Some(fields.next_value()?),
                Field::Object => object = Some(fields.next_value_seed(self.0)?),
                Field::Other => {
                    fields.next_value::<IgnoredAny>()?;
                }
            }
        }
        let missing = <A::Error as serde::de::Error>::missing_field;
        Ok((
            kind.ok_or_else(|| missing("type"))?,
            object.ok_or_else(|| missing("object"))?,
        ))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Field {
    Type,
    Object,
    #[serde(other)]
    Other,
}
