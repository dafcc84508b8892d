//! The `server` function.

use std::net::IpAddr;

use haptic_model::{FindingCode, Keyword, ServerAddress, ServerRecord, servers::parse_keywords, syntax};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    blocks::{self, OpenBackend},
    failure::Cause,
    session::{safe, try_with},
    sink::{self, POD_MARK, RENAMED_POD_MARK, SERVER_MARK},
};

/// The arguments of one call.
struct Declaration {
    record: ServerRecord,
    has_weight: bool,
    on_conflict: NameConflict,
    resolvers: Option<String>,
}

/// The result of declaring a different server under a name that the backend already has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameConflict {
    Fail,
    /// The first declaration that is not disabled wins.
    Merge,
    /// The later server gets a numbered suffix.
    Rename,
}

/// `server(name, address, port, weight=1, disabled=false, merge=false, resolvers="haptic", options="", keyword=value …)`
///
/// Declares a server of the enclosing `backend`, or prints its line. In a keyword, `_` is written as `-`. `true` writes
/// the bare keyword, and `none` or `false` omits it. `options` has further keywords in HAProxy's syntax. Declaring a name
/// again with different settings is an error, unless `merge` is set. Then the first declaration that is not disabled wins,
/// or with `merge="rename"` the later one gets another name.
pub(crate) fn server(state: &State, name: &str, address: &str, port: &Value, kwargs: Kwargs) -> Result<Value, Error> {
    let declaration = Declaration::new(name, address, port, &kwargs)?;
    try_with(|session| {
        let writer = session.names.current(state);
        let Some(open) = session.frame().backend.as_mut() else {
            return declaration.line().map(safe);
        };
        open.server_writer = writer;
        declaration.add_to(open).map(|()| safe(""))
    })
}

/// Returns `NAME_2`, or the first name with a higher number that is free.
pub(crate) fn numbered_name(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut number = 2;
    while is_taken(&format!("{name}_{number}")) {
        number += 1;
    }
    format!("{name}_{number}")
}

/// Parses the argument `options`. The values are escaped again when they are written.
fn parse_options(options: &str) -> Result<Vec<Keyword>, Cause> {
    let invalid = |message| Cause::data(FindingCode::InvalidValue, message);
    let keywords = parse_keywords(&syntax::texts(&syntax::words(options)));
    for Keyword { name, value } in &keywords {
        if !blocks::is_keyword(name) {
            return Err(invalid(format!("{} is not a server keyword", sink::quoted(name))).hint("correct the options"));
        }
        if value
            .as_deref()
            .is_some_and(|value| value.contains("${") || value.contains('\\'))
        {
            let message = format!("the value of `{name}` has a variable or an escape sequence");
            return Err(invalid(message).hint("set this keyword in a `default-server` line"));
        }
    }
    Ok(keywords)
}

fn host_name(name: &str) -> Result<(), Cause> {
    let label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && !label.starts_with('-')
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    let trimmed = name.strip_suffix('.').unwrap_or(name);
    if name.len() <= 253 && trimmed.split('.').all(label) {
        return Ok(());
    }
    Err(Cause::unsafe_value(format!(
        "{} is neither an address nor a host name",
        sink::quoted(name)
    )))
}

// === impl Declaration ===

impl Declaration {
    fn new(name: &str, address: &str, port: &Value, kwargs: &Kwargs) -> Result<Self, Error> {
        sink::name(name).map_err(Cause::unsafe_value)?;
        let mut weight: Option<u16> = kwargs.get("weight")?;
        let mut disabled = kwargs.get::<Option<bool>>("disabled")?.unwrap_or(false);
        let on_conflict = match kwargs.get::<Option<Value>>("merge")? {
            Some(merge) if merge.as_str() == Some("rename") => NameConflict::Rename,
            _ if kwargs.get::<Option<bool>>("merge")? == Some(true) => NameConflict::Merge,
            _ => NameConflict::Fail,
        };
        let resolvers = kwargs.get("resolvers")?;
        let options = kwargs.get::<Option<&str>>("options")?.map(parse_options).transpose()?;
        let mut keywords = blocks::keywords(kwargs, &["weight", "disabled", "merge", "resolvers", "options"])?;
        for keyword in options.into_iter().flatten() {
            match (&*keyword.name, keyword.value.as_deref().map(str::parse)) {
                ("weight", Some(Ok(number))) => weight = Some(number),
                ("disabled", _) => disabled = true,
                _ => keywords.push(keyword),
            }
        }
        let address = match address.parse::<IpAddr>() {
            Ok(ip) => ServerAddress::Ip(ip),
            Err(_) => host_name(address).map(|()| ServerAddress::Host(address.into()))?,
        };
        if let Some(weight @ 257..) = weight {
            let cause = Cause::data(FindingCode::InvalidValue, format!("server weight {weight} is over 256"));
            return Err(cause.hint("use a weight from 0 to 256").into());
        }
        let port = blocks::port_number(port)?;
        let record = ServerRecord {
            name: name.into(),
            address,
            port,
            weight: weight.unwrap_or(1),
            disabled,
            keywords,
        };
        Ok(Self {
            record,
            has_weight: weight.is_some(),
            on_conflict,
            resolvers,
        })
    }

    /// Returns the marked line for a written section. It has only what the call gives, and inherits the rest.
    fn line(self) -> Result<String, Cause> {
        let ServerRecord {
            name,
            address,
            port,
            weight,
            disabled,
            keywords,
        } = self.record;
        let mark = match self.on_conflict {
            NameConflict::Fail => SERVER_MARK,
            NameConflict::Merge => POD_MARK,
            NameConflict::Rename => RENAMED_POD_MARK,
        };
        let mut line = format!("{mark}server {name} {address}:{port}");
        let fields = [
            self.has_weight.then(|| Keyword::with("weight", &weight.to_string())),
            disabled.then(|| Keyword::flag("disabled")),
            self.resolvers.map(|name| Keyword::with("resolvers", &name)),
        ];
        blocks::write_keywords(
            &mut line,
            &fields.into_iter().flatten().chain(keywords).collect::<Vec<_>>(),
        )?;
        Ok(line)
    }

    fn add_to(self, open: &mut OpenBackend) -> Result<(), Cause> {
        let Self {
            mut record,
            on_conflict,
            resolvers,
            ..
        } = self;
        if matches!(record.address, ServerAddress::Host(_)) {
            // A name that does not resolve must not delay HAProxy's start.
            record
                .keywords
                .push(Keyword::with("resolvers", resolvers.as_deref().unwrap_or("haptic")));
            record.keywords.push(Keyword::with("init-addr", "none"));
        }
        record.keywords.shrink_to_fit();
        open.is_ordered |= on_conflict == NameConflict::Fail;
        match open.servers.iter_mut().find(|known| known.name == record.name) {
            // Two EndpointSlices may list the same endpoint while it moves between them.
            Some(known) if *known == record => {}
            Some(_) if on_conflict == NameConflict::Rename => {
                let is_taken = |name: &str| open.servers.iter().any(|server| *server.name == *name);
                record.name = numbered_name(&record.name, is_taken).into();
                open.servers.push(record);
            }
            Some(known) if on_conflict == NameConflict::Merge => {
                if known.disabled && !record.disabled {
                    *known = record;
                }
            }
            Some(ServerRecord { name, address, .. }) => {
                let message = format!(
                    "server `{name}` is declared twice, for {address} and {}",
                    record.address
                );
                return Err(Cause::data(FindingCode::InvalidValue, message));
            }
            None => open.servers.push(record),
        }
        Ok(())
    }
}
