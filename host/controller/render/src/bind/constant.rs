//! The `bind` lines that templates write as text. Their address must be a constant, so that no object can choose it.

use std::{
    collections::HashSet,
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
};

use haptic_model::syntax::{self, ListenAddress};
use regex::Regex;

use super::{BindLine, NetworkSocket, Socket, Transport, local_socket};
use crate::{
    compile::Names,
    sink::{BACKEND_MARK, MARK},
};

/// The addresses that follow `bind` in the text of a template.
pub(crate) struct ConstantBinds(HashSet<String>);

impl ConstantBinds {
    pub(crate) fn from_names(names: &Names) -> Self {
        static BIND: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r"(?m)(?:^|[%#]\})[ \t]*bind[ \t]+(\S+?)(?:\s|\{[%#]|$)").expect("the pattern is a constant")
        });
        let lines = names
            .templates()
            .flat_map(|template| BIND.captures_iter(&template.source));
        Self(
            lines
                .map(|line| line[1].to_owned())
                .filter(|address| !address.contains("{{"))
                .collect(),
        )
    }

    /// Returns whether a rendered line binds a constant address.
    pub(crate) fn contains(&self, line: &str) -> bool {
        let mut words = line.split_whitespace();
        words.next() == Some("bind") && words.next().is_some_and(|address| self.0.contains(address))
    }

    /// Returns the sockets of such lines in the main template's text, outside of units.
    pub(crate) fn sockets(&self, core: &str) -> Vec<BindLine> {
        let mut binds = Vec::new();
        let mut frontend = Arc::from("");
        let mut conditions = 0;
        if self.0.is_empty() {
            return binds;
        }
        // MARK index MARK text MARK MARK
        let pieces = core
            .split(MARK)
            .step_by(4)
            .flat_map(|piece| piece.split(BACKEND_MARK).step_by(2));
        for line in pieces.flat_map(str::lines).map(str::trim) {
            match syntax::keyword(line) {
                ".if" => conditions += 1,
                ".endif" => conditions -= 1,
                "bind" if self.contains(line) => binds.extend(parse(line, &frontend, conditions)),
                keyword if syntax::is_section(keyword) => {
                    frontend = syntax::words(line).get(1).map_or("", |name| &name.text).into();
                }
                _ => {}
            }
        }
        binds
    }
}

/// Returns the sockets of a line within this number of `.if` blocks. A variable counts with its default.
fn parse(line: &str, frontend: &Arc<str>, conditions: i32) -> Vec<BindLine> {
    let words = syntax::expanded_words(line, &|_| None);
    let Some(addresses) = words.get(1) else {
        return Vec::new();
    };
    let has = |keyword| words.iter().any(|word| word.text == keyword);
    let is_certain = conditions == 0 && !line[addresses.span.clone()].contains('$');
    let is_local = !["transparent", "interface", "namespace"].into_iter().any(has);
    let parse_address = |address: &str| {
        let parsed = ListenAddress::parse(address);
        let is_testable = is_certain && is_local && parsed.as_ref().is_none_or(|address| address.ip.is_some());
        let socket = match parsed {
            Some(ListenAddress { is_tcp, ip, ports }) => Socket::Network(NetworkSocket {
                transport: if is_tcp { Transport::Tcp } else { Transport::Quic },
                address: ip.filter(|ip| *ip != Ipv4Addr::UNSPECIFIED),
                both_families: ip.is_some_and(|ip| ip.is_ipv6()) && !has("v6only"),
                ports,
            }),
            None => Socket::Local(local_socket(address).ok()??.into()),
        };
        Some(BindLine {
            frontend: Arc::clone(frontend),
            socket,
            is_testable,
            is_constant: true,
            text: line.to_owned(),
        })
    };
    addresses.text.split(',').filter_map(parse_address).collect()
}
