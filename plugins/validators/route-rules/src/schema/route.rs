//! The type of a line of the route list.

use route_options::{ListedType, OptionName};

use crate::types::{
    Field,
    Type::{self, Boolean, Double, Integer, Text},
    Vocabulary,
};

pub(super) fn route(owner: &Type) -> Type {
    let matching = Type::object([
        ("type", Type::choice(["exact", "prefix", "begin", "regex", "any"])),
        ("path", Text),
        ("ignoreCase", Boolean),
        ("conditions", Text.list()),
    ]);
    let backend = Type::object([
        ("name", Text),
        ("namespace", Text),
        ("service", Text),
        ("port", Text),
        ("portNumber", Integer),
        ("verified", Boolean),
        ("role", Type::choice(["mirror", "errors", ""])),
        ("weight", Integer),
    ]);
    let tls = Type::object([
        ("certificate", Type::choice(["own", "other", "default", ""])),
        ("valid", Boolean),
        ("hosts", Text.list()),
        ("pending", Boolean),
        ("required", Boolean),
        ("passthrough", Boolean),
    ]);
    let method = Type::choice(["password", "apiKey", "jwt", "oidc", "external", "clientCertificate"]);
    let access = Type::object([
        ("login", Boolean),
        ("networks", Text.list()),
        ("methods", method.list()),
        ("plugins", Text.list()),
        ("firewalls", Text.list()),
    ]);
    let listener = Type::object([("name", Text), ("gateway", Text), ("port", Text)]);
    let action = Type::choice(["forward", "redirect", "respond", "closed", "error", "conflict"]);

    Type::object([
        ("owner", owner.clone()),
        ("listener", listener),
        ("class", Text),
        ("host", Text),
        ("hostNamespace", Text),
        ("protocol", Type::choice(["http", "grpc", "tls", "tcp"])),
        ("match", matching),
        ("action", action),
        ("backends", backend.list()),
        ("tls", tls),
        ("access", access),
        ("limits", limits()),
        ("rewrites", Type::choice(["path", "host"]).list()),
        ("options", options()),
        ("public", Boolean),
        ("challenge", Boolean),
    ])
}

pub(super) fn owner() -> Type {
    let texts = Type::map(Text, Text);
    Type::object([
        ("kind", Type::Word(Vocabulary::Kinds)),
        ("namespace", Text),
        ("name", Text),
        ("created", Text),
        ("labels", texts.clone()),
        ("annotations", texts.clone()),
        ("namespaceLabels", texts.clone()),
        ("namespaceAnnotations", texts),
    ])
}

fn limits() -> Type {
    let fields = [
        Field::without_default("rates", rates()),
        Field::new("sharedRate", Boolean),
        Field::without_default("connections", Integer),
        Field::without_default("bodyBytes", Integer),
        Field::without_default("bytesPerSecond", Integer),
    ];
    Type::Object(fields.into())
}

fn rates() -> Type {
    Type::object([("perSecond", Double), ("burst", Integer)]).list()
}

fn options() -> Type {
    let listed = OptionName::ALL.iter().filter_map(|option| option.listed_field());
    Type::Object(listed.map(|(name, listed)| option(name, listed)).collect())
}

fn option(name: String, listed: ListedType) -> Field {
    match listed {
        ListedType::Boolean => Field::new(name, Boolean),
        ListedType::Text => Field::new(name, Text),
        ListedType::Word(pairs) => Field::new(name, Type::choice(pairs.iter().map(|(_, word)| *word).chain([""]))),
        ListedType::Integers => Field::new(name, Integer.list()),
        ListedType::Texts => Field::new(name, Text.list()),
        ListedType::Integer => Field::without_default(name, Integer),
        ListedType::Rates => Field::without_default(name, rates()),
    }
}
