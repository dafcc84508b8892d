//! The `bind` function, which writes a listener and records the sockets that it occupies.

mod constant;

use std::{fmt, net::IpAddr, ops::RangeInclusive, sync::Arc};

use haptic_model::{BindRecord, FindingCode, syntax};
use minijinja::{
    Error, Value,
    value::{Kwargs, ValueKind},
};

pub(crate) use self::constant::ConstantBinds;
use crate::{
    blocks,
    failure::Cause,
    session::{safe, with},
    sink,
};

/// The maximum number of ports in a range. Each port costs a socket in HAProxy and a test bind in the agent.
const MAX_RANGE: usize = 1024;
/// The maximum length of a socket's path or name. HAProxy appends `.PID.tmp` to a path while it binds.
const MAX_SOCKET_NAME: usize = 97;
/// Expands to `crt PATH` under an agent that generates a fallback certificate, and to `strict-sni` elsewhere.
const FALLBACK_CERTIFICATE: &str = r#""${HAPTIC_FALLBACK_TLS[*]}""#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BindLine {
    pub(crate) frontend: Arc<str>,
    pub(crate) socket: Socket,
    /// Whether the agent binds the address as a test before a reload. It cannot if the address may be non-local, or if
    /// the line depends on the pod.
    pub(crate) is_testable: bool,
    /// Whether a template has the address as text, instead of a call of `bind`.
    pub(crate) is_constant: bool,
    /// One line, or a conditional block for a dual-stack listener.
    pub(crate) text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Socket {
    Network(NetworkSocket),
    /// A Unix or abstract socket, with its prefix.
    Local(Arc<str>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NetworkSocket {
    transport: Transport,
    /// `None` means all IPv4 addresses.
    address: Option<IpAddr>,
    /// Whether an unspecified address also covers the other IP family.
    both_families: bool,
    ports: RangeInclusive<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Tcp,
    Quic,
}

/// `bind(frontend, port=none, address=none, quic=false, dual_stack=false, fallback_certificate=false, options="",
/// keyword=value …)`
///
/// `options` has further keywords in HAProxy's syntax. They come first, so that the call's own keywords win.
pub(crate) fn bind(frontend: &str, port: Option<Value>, kwargs: Kwargs) -> Result<Value, Error> {
    sink::name(frontend).map_err(Cause::unsafe_value)?;
    let flag = |name| kwargs.get::<Option<bool>>(name).map(Option::unwrap_or_default);
    let quic = flag("quic")?;
    let dual_stack = flag("dual_stack")?;
    let fallback = flag("fallback_certificate")?;
    let address = kwargs.get::<Option<String>>("address")?.unwrap_or_default();
    let further_words = syntax::words(kwargs.get::<Option<&str>>("options")?.unwrap_or_default());
    let certificates = certificates(&kwargs)?;
    let keywords = blocks::keywords(
        &kwargs,
        &[
            "address",
            "quic",
            "dual_stack",
            "fallback_certificate",
            "options",
            "crt",
        ],
    )?;
    let further = syntax::texts(&further_words);
    let has = |name: &str| further.contains(&name) || keywords.iter().any(|keyword| &*keyword.name == name);

    // The first certificate of a bind is its default, so the fallback precedes `crt-list`.
    let mut options = if fallback {
        format!(" {FALLBACK_CERTIFICATE}")
    } else {
        String::new()
    };
    for word in &further {
        options.push(' ');
        options.push_str(&sink::literal(word).map_err(Cause::unsafe_value)?);
    }
    for path in &certificates {
        options.push_str(" crt ");
        options.push_str(&sink::literal(path).map_err(Cause::unsafe_value)?);
    }
    blocks::write_keywords(&mut options, &keywords)?;

    let (socket, text) = if let Some(name) = local_socket(&address)? {
        if port.is_some() || quic {
            return Err(Cause::usage(format!("the socket {name} takes neither a port nor `quic`")).into());
        }
        (Socket::Local(name.as_str().into()), format!("bind {name}{options}"))
    } else {
        let port =
            port.ok_or_else(|| Cause::usage("`bind` needs a port, or the address of a Unix or abstract socket"))?;
        let (transport, address) = network_address(&address, if quic { Transport::Quic } else { Transport::Tcp })?;
        let mut socket = NetworkSocket {
            transport,
            address,
            both_families: false,
            ports: ports(&port)?,
        };
        let text = if dual_stack && address.is_none_or(|address| address == IpAddr::from([0u16; 8])) {
            // Separate sockets keep IPv4 clients from appearing as `::ffff:…`. Only the agent knows its kernel.
            let ipv6 = NetworkSocket {
                address: Some([0u16; 8].into()),
                ..socket.clone()
            };
            socket.address = None;
            socket.both_families = true;
            format!(
                ".if defined(HAPTIC_IPV6)\n  bind {socket},{ipv6} v6only{options}\n  .else\n  bind {socket}{options}\n  .endif"
            )
        } else {
            socket.both_families = address.is_some_and(|address| address.is_ipv6()) && !has("v6only");
            format!("bind {socket}{options}")
        };
        (Socket::Network(socket), text)
    };
    let line = BindLine {
        frontend: frontend.into(),
        socket,
        is_testable: !has("transparent"),
        is_constant: false,
        text: text.clone(),
    };
    with(|session| session.records().binds.push(line))?;
    Ok(safe(text))
}

/// Reads `crt`, which is one path or a list of them.
fn certificates(kwargs: &Kwargs) -> Result<Vec<String>, Error> {
    let given = kwargs.get::<Option<Value>>("crt")?;
    let paths = match given.filter(|value| value.kind() != ValueKind::Bool || value.is_true()) {
        None => Vec::new(),
        Some(path) if path.as_str().is_some() => vec![path],
        Some(list) => list.try_iter()?.collect(),
    };

    let text = |path: &Value| path.as_str().map(str::to_owned);
    let texts: Option<_> = paths.iter().map(text).collect();
    texts.ok_or_else(|| Cause::usage("`crt` takes a path, or a list of paths").into())
}

/// Parses `unix@PATH`, `/PATH`, `abns@NAME` or `abnsz@NAME`. Returns `None` for any other address.
fn local_socket(address: &str) -> Result<Option<String>, Cause> {
    let (prefix, name) = match address.split_once('@') {
        Some((prefix @ ("unix" | "abns" | "abnsz"), name)) => (prefix, name),
        _ if address.starts_with('/') => ("unix", address),
        _ => return Ok(None),
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/' | ':');
    // One spelling for each path, so that conflicts are found by comparing text.
    let is_canonical = name
        .strip_prefix('/')
        .unwrap_or(name)
        .split('/')
        .all(|part| !matches!(part, "" | "." | ".."));
    if name.len() > MAX_SOCKET_NAME || !name.chars().all(is_allowed) || !is_canonical {
        let hint = format!("use up to {MAX_SOCKET_NAME} characters from `A-Z a-z 0-9 . _ - : /`, without `..` or `//`");
        return Err(invalid_address(address).hint(hint));
    }
    Ok(Some(format!("{prefix}@{name}")))
}

fn network_address(address: &str, transport: Transport) -> Result<(Transport, Option<IpAddr>), Cause> {
    let (prefix, host) = address.split_once('@').unwrap_or(("", address));
    let ip = match host.trim_start_matches('[').trim_end_matches(']') {
        "" | "*" if prefix == "quic6" => Some([0u16; 8].into()),
        "" | "*" => None,
        host => Some(host.parse::<IpAddr>().map_err(|_| invalid_address(address))?),
    };
    match (prefix, ip) {
        ("", _) => Ok((transport, ip)),
        ("quic4", None | Some(IpAddr::V4(_))) | ("quic6", Some(IpAddr::V6(_))) => Ok((Transport::Quic, ip)),
        _ => Err(invalid_address(address)),
    }
}

fn invalid_address(address: &str) -> Cause {
    Cause::data(
        FindingCode::InvalidValue,
        format!("{} is not a valid bind address", sink::quoted(address)),
    )
}

/// Parses a port number, or a range such as `"9000-9010"`.
fn ports(value: &Value) -> Result<RangeInclusive<u16>, Error> {
    let Some((first, last)) = value.as_str().and_then(|text| text.split_once('-')) else {
        return blocks::port_number(value).map(|port| port..=port);
    };
    let range = first
        .parse::<u16>()
        .ok()
        .zip(last.parse::<u16>().ok())
        .map(|(first, last)| first..=last);
    range
        .filter(|range| *range.start() > 0 && (1..=MAX_RANGE).contains(&range.len()))
        .ok_or_else(|| {
            let message = format!(
                "{} is not a range of up to {MAX_RANGE} ports",
                sink::quoted(&value.to_string())
            );
            Cause::data(FindingCode::InvalidValue, message)
                .hint("write FIRST-LAST, with ports from 1 to 65535")
                .into()
        })
}

// === impl BindLine ===

impl BindLine {
    /// Returns whether the socket is confined to a network interface or namespace, where its port may be free.
    pub(crate) fn is_confined(&self) -> bool {
        self.text
            .split(' ')
            .any(|word| matches!(word, "interface" | "namespace"))
    }

    /// Returns the TCP addresses that the agent tests before a reload.
    pub(crate) fn records(&self) -> impl Iterator<Item = BindRecord> {
        let tcp = match &self.socket {
            Socket::Network(socket) if socket.transport == Transport::Tcp && self.is_testable => Some(socket),
            _ => None,
        };
        tcp.into_iter().flat_map(|socket| {
            socket.ports.clone().map(|port| BindRecord {
                frontend: self.frontend.clone(),
                address: socket.address,
                port,
            })
        })
    }
}

// === impl Socket ===

impl Socket {
    /// Returns the claims under which overlapping sockets meet: one for each port, or the socket's name.
    pub(crate) fn claims(&self) -> Vec<String> {
        match self {
            Self::Local(name) => vec![format!("socket {name}")],
            Self::Network(socket) => {
                let kind = if socket.transport == Transport::Quic {
                    "UDP port"
                } else {
                    "port"
                };
                socket.ports.clone().map(|port| format!("{kind} {port}")).collect()
            }
        }
    }

    /// Returns whether two sockets with a common claim would share connections.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Network(one), Self::Network(other)) => one.covers(other.ip()) || other.covers(one.ip()),
            _ => true,
        }
    }
}

// === impl NetworkSocket ===

impl NetworkSocket {
    fn ip(&self) -> IpAddr {
        self.address
            .map_or(IpAddr::from([0, 0, 0, 0]), |address| address.to_canonical())
    }

    fn covers(&self, other: IpAddr) -> bool {
        let own = self.ip();
        own == other || (own.is_unspecified() && (self.both_families || own.is_ipv4() == other.is_ipv4()))
    }
}

impl fmt::Display for NetworkSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.transport == Transport::Quic {
            f.write_str(if self.address.is_some_and(|address| address.is_ipv6()) {
                "quic6@"
            } else {
                "quic4@"
            })?;
        }
        match self.address {
            None => {}
            Some(IpAddr::V4(ip)) => write!(f, "{ip}")?,
            Some(IpAddr::V6(ip)) => write!(f, "[{ip}]")?,
        }
        write!(f, ":{}", self.ports.start())?;
        if self.ports.len() > 1 {
            write!(f, "-{}", self.ports.end())?;
        }
        Ok(())
    }
}
