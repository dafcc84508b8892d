//! The types of the elements of haproxy.cfg.

use haptic_plugin_sdk::haproxy::{SectionKind, TlsVersion};

use crate::types::{
    Type::{self, Boolean, Integer, Text},
    Vocabulary,
};

const TIMEOUTS: [&str; 12] = [
    "check",
    "client",
    "client-fin",
    "client-hs",
    "connect",
    "http-keep-alive",
    "http-request",
    "queue",
    "server",
    "server-fin",
    "tarpit",
    "tunnel",
];

pub(super) fn section(server: &Type, bind: &Type) -> Type {
    Type::object([
        ("kind", section_kind()),
        ("name", Text),
        (
            "mode",
            Type::choice(["http", "tcp", "log", "spop", "cli", "haterm", ""]),
        ),
        ("timeouts", Type::map(Type::choice(TIMEOUTS), Integer)),
        ("options", Text.list()),
        ("directives", Text.list()),
        ("defaults", Type::object([("name", Text), ("directives", Text.list())])),
        ("servers", server.clone().list()),
        ("binds", bind.clone().list()),
    ])
}

pub(super) fn directive() -> Type {
    Type::object([
        ("keyword", Text),
        ("words", Text.list()),
        ("text", Text),
        ("section", section_identity()),
    ])
}

pub(super) fn global() -> Type {
    Type::object([("directives", Text.list())])
}

pub(super) fn server() -> Type {
    let own = [("name", Text), ("verify", Type::choice(["required", "none", ""]))];
    Type::object(own.into_iter().chain(line_fields()))
}

pub(super) fn bind() -> Type {
    Type::object(line_fields())
}

/// Returns the fields that servers and binds share.
fn line_fields() -> [(&'static str, Type); 5] {
    let versions = TlsVersion::ALL.iter().map(|version| version.name());
    [
        ("address", Text),
        ("section", section_identity()),
        ("ssl", Boolean),
        ("minTlsVersion", Type::choice(versions.chain([""]))),
        ("options", Type::map(Type::Word(Vocabulary::LineOptions), Text)),
    ]
}

fn section_identity() -> Type {
    Type::object([("kind", section_kind()), ("name", Text)])
}

fn section_kind() -> Type {
    Type::choice(SectionKind::KEYWORDS.iter().copied())
}
