//! The types of the variables in a rule. Every field is present, also where the route list omits it.

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    rc::Rc,
};

use serde_json::Value;

pub(crate) const ROUTE: &str = "route";
pub(crate) const HOST_OWNER: &str = "hostOwner";

pub(crate) struct Schema {
    pub(crate) route: Type,
    pub(crate) owner: Type,
}

#[derive(Clone, Debug)]
pub(crate) enum Type {
    /// A value whose type is known only at run time.
    Dynamic,
    Boolean,
    Integer,
    Double,
    Text,
    /// A text with one of these values.
    Choice(&'static [&'static str]),
    /// One of these texts of the expression.
    Literals(Vec<String>),
    /// Labels or annotations.
    TextMap,
    List(Rc<Self>),
    Object(Rc<[(&'static str, Self)]>),
}

impl Schema {
    pub(crate) fn new() -> Self {
        use Type::{Boolean, Choice, Double, Integer, Text, TextMap};
        let owner = Type::object([
            ("kind", Text),
            ("namespace", Text),
            ("name", Text),
            ("created", Text),
            ("labels", TextMap),
            ("annotations", TextMap),
            ("namespaceLabels", TextMap),
            ("namespaceAnnotations", TextMap),
        ]);
        let matching = Type::object([
            ("type", Choice(&["exact", "prefix", "begin", "regex", "any"])),
            ("path", Text),
            ("ignoreCase", Boolean),
            ("conditions", Text.list()),
        ]);
        let backend = Type::object([
            ("name", Text),
            ("namespace", Text),
            ("service", Text),
            ("port", Text),
            ("weight", Integer),
        ]);
        let tls = Type::object([
            ("certificate", Choice(&["own", "other", "default", ""])),
            ("pending", Boolean),
            ("required", Boolean),
            ("passthrough", Boolean),
        ]);
        let access = Type::object([
            ("login", Boolean),
            ("networks", Text.list()),
            (
                "methods",
                Choice(&["password", "apiKey", "jwt", "oidc", "external", "clientCertificate"]).list(),
            ),
            ("plugins", Text.list()),
            ("firewalls", Text.list()),
        ]);
        let limits = Type::object([
            (
                "rates",
                Type::object([("perSecond", Double), ("burst", Integer)]).list(),
            ),
            ("sharedRate", Boolean),
            ("connections", Integer),
            ("bodyBytes", Integer),
            ("bytesPerSecond", Integer),
        ]);
        let route = Type::object([
            ("owner", owner.clone()),
            (
                "listener",
                Type::object([("name", Text), ("gateway", Text), ("port", Text)]),
            ),
            ("class", Text),
            ("host", Text),
            ("protocol", Choice(&["http", "grpc", "tls", "tcp"])),
            ("match", matching),
            (
                "action",
                Choice(&["forward", "redirect", "respond", "closed", "error", "conflict"]),
            ),
            ("backends", backend.list()),
            ("tls", tls),
            ("access", access),
            ("limits", limits),
            ("rewrites", Choice(&["path", "host"]).list()),
            ("public", Boolean),
        ]);
        Self { route, owner }
    }
}

impl Type {
    fn object<const N: usize>(fields: [(&'static str, Self); N]) -> Self {
        Self::Object(fields.into())
    }

    pub(crate) fn list(self) -> Self {
        Self::List(Rc::new(self))
    }

    /// Converts a part of a line. An object gets only the fields in `names`.
    pub(crate) fn convert(&self, json: &Value, names: &BTreeSet<String>) -> cel::Value {
        let text = |json: &Value| cel::Value::from(json.as_str().unwrap_or_default());
        match self {
            Self::Boolean => json.as_bool().unwrap_or_default().into(),
            Self::Integer => json.as_i64().unwrap_or_default().into(),
            Self::Double => json.as_f64().unwrap_or_default().into(),
            Self::Dynamic | Self::Text | Self::Choice(_) | Self::Literals(_) => text(json),
            Self::TextMap => {
                let entries = json.as_object().into_iter().flatten();
                entries
                    .map(|(name, value)| (name.clone(), text(value)))
                    .collect::<HashMap<_, _>>()
                    .into()
            }
            Self::List(item) => json
                .as_array()
                .into_iter()
                .flatten()
                .map(|json| item.convert(json, names))
                .collect::<Vec<_>>()
                .into(),
            Self::Object(fields) => {
                let used = fields.iter().filter(|(name, _)| names.contains(*name));
                used.map(|(name, field)| (*name, field.convert(&json[*name], names)))
                    .collect::<HashMap<_, _>>()
                    .into()
            }
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dynamic => "a value",
            Self::Boolean => "a Boolean",
            Self::Integer | Self::Double => "a number",
            Self::Text | Self::Choice(_) | Self::Literals(_) => "a string",
            Self::TextMap => "a map",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        })
    }
}
