//! The `backend` and `profile` functions, which produce records and the corresponding text.

use std::sync::Arc;

use haptic_model::{
    BackendRecord, Digest, FindingCode, Keyword, ProfileRecord, ProxyMode, ServerRecord,
    profile::{is_hoistable, is_load_only},
    servers::is_server_setting,
};
use minijinja::{
    Error, State, Value,
    value::{Kwargs, ValueKind},
};

use crate::{
    assemble::missing_pods,
    failure::Cause,
    records::{BackendSection, ProfileSection},
    session::{Session, safe, try_with, with},
    sink::{self, BACKEND_MARK},
    strings,
};

/// The backend whose body is being rendered.
#[derive(Debug, Default)]
pub(crate) struct OpenBackend {
    pub(crate) servers: Vec<ServerRecord>,
    pub(crate) server_writer: Option<Arc<str>>,
    /// Whether a server was declared without `merge`.
    pub(crate) is_ordered: bool,
}

#[derive(Clone, PartialEq)]
struct ProfileOptions {
    from: Option<String>,
    mode: ProxyMode,
    /// Whether the call gives no mode. Assembly then decides.
    inherits_mode: bool,
    balance: Option<String>,
    hash_type: Option<String>,
}

/// The last bodies that became a profile as a whole. Most backends repeat one of them.
#[derive(Default)]
pub(crate) struct RecentBodies(Vec<(ProfileOptions, String, Arc<ProfileSection>)>);

/// `{% call backend(name, from=…, mode=…, balance="roundrobin", hash_type=…) %}body{% endcall %}`
pub(crate) fn backend(state: &mut State, name: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let caller = kwargs.get("caller")?;
    declare_backend(state, name, &kwargs, |state| render_body(state, caller))
}

/// Declares a backend with the lines that `body` returns, and with the servers that it declares.
pub(crate) fn declare_backend(
    state: &mut State,
    name: &str,
    kwargs: &Kwargs,
    body: impl FnOnce(&mut State) -> Result<String, Error>,
) -> Result<Value, Error> {
    sink::name(name).map_err(Cause::unsafe_value)?;
    let options = ProfileOptions::take(kwargs)?;
    try_with(|session| {
        if session.frame().backend.is_some() {
            return Err(Cause::usage("`backend` may not be used inside another `backend`"));
        }
        session.frame().backend = Some(OpenBackend::default());
        Ok(())
    })?;
    let body = body(state);
    let mut open = with(|session| session.frame().backend.take())?.unwrap_or_default();
    open.servers.shrink_to_fit();
    let body = body?;
    with(|session| skip_rejected_servers(session, name, &mut open.servers))?;
    let (profile, own_lines) = split_body(&options, &body)?;
    let own_lines = &own_lines[..];
    if !open.is_ordered {
        for finding in missing_pods::add_to_records(name, own_lines, &mut open.servers) {
            with(|session| session.report(finding))?;
        }
    }
    let record = BackendRecord {
        name: strings::shared(name),
        profile: Arc::clone(&profile.record.name),
        mode: options.mode,
        body: strings::shared(
            &own_lines
                .iter()
                .fold(String::new(), |text, line| text + "  " + line + "\n"),
        ),
        servers: open.servers,
    };
    let text: Arc<str> = backend_text(&record)?.into();
    sink::config_lines(&text).map_err(Cause::unsafe_value)?;
    let digest = Digest::compute(text.as_bytes());
    try_with(|session| {
        let writer = session.names.current(state);
        let server_writer = open.server_writer;
        let section = Arc::new(BackendSection {
            record: Arc::new(record),
            text,
            digest,
            writer,
            server_writer,
            inherits_mode: options.inherits_mode,
            is_ordered: open.is_ordered,
        });
        let records = session.records();
        records.add_profile(&profile);
        records.add_backend(&section)?;
        // A unit that prints cannot be added incrementally.
        let has_position = options.from.is_none() && !session.in_unit();
        Ok(safe(if has_position {
            format!("{BACKEND_MARK}{name}{BACKEND_MARK}")
        } else {
            String::new()
        }))
    })
}

/// Returns the profile of a backend, and the lines that stay in its own section.
fn split_body<'a>(options: &ProfileOptions, body: &'a str) -> Result<(Arc<ProfileSection>, Vec<&'a str>), Error> {
    if let Some(profile) = with(|session| session.recent_bodies.find(options, body))? {
        return Ok((profile, Vec::new()));
    }

    let lines = body_lines(body);
    if !lines.iter().all(|line| is_hoistable(line)) {
        return Ok((profile_section(options, &[])?, lines));
    }

    let profile = profile_section(options, &lines)?;
    sink::config_lines(&profile.text).map_err(Cause::unsafe_value)?;
    with(|session| session.recent_bodies.add(options, body, &profile))?;
    Ok((profile, Vec::new()))
}

fn skip_rejected_servers(session: &mut Session, backend: &str, servers: &mut Vec<ServerRecord>) {
    servers.retain(|server| {
        let Some(finding) = session.inputs.quarantined.server(backend, &server.name) else {
            return true;
        };
        session.frame().depends_on_quarantine = true;
        session.report(finding);
        false
    });
}

/// `{% call profile(from=…, mode="http", balance="roundrobin") %}body{% endcall %}`
///
/// Declares a named `defaults` section that is loaded even while no backend uses it, so that the first backend with
/// this content needs no reload.
pub(crate) fn profile(state: &mut State, kwargs: Kwargs) -> Result<Value, Error> {
    let purpose: Option<String> = kwargs.get("purpose")?;
    if purpose
        .as_ref()
        .is_some_and(|purpose| purpose.contains(char::is_control))
    {
        return Err(Cause::usage("the purpose of a profile must be one line").into());
    }
    let caller = kwargs.get("caller")?;
    let options = ProfileOptions::take(&kwargs)?;
    let body = render_body(state, caller)?;
    let lines = body_lines(&body);
    if let Some(line) = lines.iter().find(|line| !is_hoistable(line)) {
        return Err(Cause::usage(format!("`{line}` is not allowed in a profile")).into());
    }
    let mut section = profile_section(&options, &lines)?;
    if let Some(purpose) = purpose {
        Arc::make_mut(&mut section).purpose = Some(purpose.into());
    }
    with(|session| session.records().add_profile(&section))?;
    Ok(safe(""))
}

/// Converts all keyword arguments except `known` into `server` or `bind` keywords, sorted by name.
pub(crate) fn keywords(kwargs: &Kwargs, known: &[&str]) -> Result<Vec<Keyword>, Error> {
    let mut names: Vec<String> = kwargs
        .args()
        .filter(|name| !known.contains(name))
        .map(str::to_owned)
        .collect();
    names.sort();
    let mut keywords = Vec::new();
    for name in names {
        let value: Value = kwargs.get(&name)?;
        let keyword = name.replace('_', "-");
        if !is_keyword(&keyword) {
            return Err(Cause::usage(format!("`{name}` is not a keyword")).into());
        }
        match value.kind() {
            ValueKind::Undefined | ValueKind::None => {}
            ValueKind::Bool if value.is_true() => {
                keywords.push(Keyword {
                    name: strings::shared(&keyword),
                    value: None,
                });
            }
            ValueKind::Bool => {}
            ValueKind::Number | ValueKind::String => {
                let text = value.to_string();
                sink::literal(&text).map_err(Cause::unsafe_value)?;
                keywords.push(Keyword {
                    name: strings::shared(&keyword),
                    value: Some(strings::shared(&text)),
                });
            }
            kind => {
                return Err(Cause::usage(format!("`{name}` takes a string, a number or a boolean, not {kind}")).into());
            }
        }
    }
    kwargs.assert_all_used()?;
    Ok(keywords)
}

/// Returns whether a word has the form of a keyword, which may have an argument as in `set-proxy-v2-tlv-fmt(0xE1)`.
pub(crate) fn is_keyword(word: &str) -> bool {
    let (name, argument) = word
        .strip_suffix(')')
        .and_then(|word| word.split_once('('))
        .unwrap_or((word, ""));
    !name.is_empty()
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
        && argument.bytes().all(|b| b.is_ascii_alphanumeric())
}

/// Appends the keywords to `line`, each preceded by a space.
pub(crate) fn write_keywords(line: &mut String, keywords: &[Keyword]) -> Result<(), Cause> {
    for keyword in keywords {
        line.push(' ');
        line.push_str(&keyword.name);
        if let Some(value) = &keyword.value {
            line.push(' ');
            line.push_str(&sink::literal(value).map_err(Cause::unsafe_value)?);
        }
    }
    Ok(())
}

pub(crate) fn port_number(port: &Value) -> Result<u16, Error> {
    let number = port
        .as_i64()
        .and_then(|number| u16::try_from(number).ok())
        .filter(|port| *port > 0);
    number.ok_or_else(|| {
        Cause::data(
            FindingCode::InvalidValue,
            format!("{} is not a port from 1 to 65535", sink::quoted(&port.to_string())),
        )
        .into()
    })
}

fn profile_section(options: &ProfileOptions, lines: &[&str]) -> Result<Arc<ProfileSection>, Error> {
    let mut content = format!("  mode {}\n", options.mode);
    for (keyword, value) in [("balance", &options.balance), ("hash-type", &options.hash_type)] {
        if let Some(value) = value {
            content.push_str("  ");
            content.push_str(keyword);
            for word in value.split_whitespace() {
                content.push(' ');
                content.push_str(&sink::token(word).map_err(Cause::unsafe_value)?);
            }
            content.push('\n');
        }
    }
    for line in lines {
        content.push_str("  ");
        content.push_str(line);
        content.push('\n');
    }
    let from = match &options.from {
        Some(from) => {
            sink::name(from).map_err(Cause::unsafe_value)?;
            format!(" from {from}")
        }
        None => String::new(),
    };
    let section = |key: &str| {
        let name: Arc<str> = format!("profile-{}", &Digest::compute(key.as_bytes()).short()[..10]).into();
        let text: Arc<str> = format!("defaults {name}{key}").into();
        let server_lines = content.lines().filter_map(server_line).collect();
        let record = ProfileRecord {
            name,
            text: Digest::compute(text.as_bytes()),
            mode: options.mode,
            server_lines,
        };
        ProfileSection {
            record,
            from: options.from.as_deref().map(Arc::from),
            text,
            purpose: None,
        }
    };
    with(|session| session.memo.profiles.intern(format!("{from}\n{content}"), section))
}

pub(crate) fn backend_text(record: &BackendRecord) -> Result<String, Error> {
    let mut text = format!("backend {} from {}\n", record.name, record.profile);
    text.push_str(&record.body);
    for server in &record.servers {
        use std::fmt::Write as _;
        let _ = write!(
            text,
            "  server {} {}:{} weight {}",
            server.name, server.address, server.port, server.weight
        );
        write_keywords(&mut text, &server.keywords)?;
        if server.disabled {
            text.push_str(" disabled");
        }
        text.push('\n');
    }
    Ok(text)
}

/// Returns the line if it belongs in [`ProfileRecord::server_lines`].
pub(crate) fn server_line(line: &str) -> Option<Arc<str>> {
    (is_server_setting(line) || is_load_only(line)).then(|| line.trim().into())
}

fn render_body(state: &mut State, caller: Option<Value>) -> Result<String, Error> {
    match caller {
        Some(caller) => Ok(caller.call(state, &[])?.to_string()),
        None => Ok(String::new()),
    }
}

/// Returns the lines that are neither blank nor comments. Trailing whitespace is kept, because it may be an escaped
/// space.
fn body_lines(body: &str) -> Vec<&str> {
    body.lines()
        .map(str::trim_start)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect()
}

// === impl RecentBodies ===

impl RecentBodies {
    const CAPACITY: usize = 16;

    fn find(&self, options: &ProfileOptions, body: &str) -> Option<Arc<ProfileSection>> {
        let (.., profile) = self.0.iter().find(|known| known.1 == body && known.0 == *options)?;
        Some(Arc::clone(profile))
    }

    fn add(&mut self, options: &ProfileOptions, body: &str, profile: &Arc<ProfileSection>) {
        self.0.truncate(Self::CAPACITY - 1);
        self.0
            .insert(0, (options.clone(), body.to_owned(), Arc::clone(profile)));
    }
}

// === impl ProfileOptions ===

impl ProfileOptions {
    fn take(kwargs: &Kwargs) -> Result<Self, Error> {
        let mode: Option<String> = kwargs.get("mode")?;
        let inherits_mode = mode.is_none();
        let mode = match mode.as_deref() {
            None | Some("http") => ProxyMode::Http,
            Some("tcp") => ProxyMode::Tcp,
            Some(other) => {
                return Err(Cause::data(
                    FindingCode::InvalidValue,
                    format!("{} is not a mode: `http` or `tcp`", sink::quoted(other)),
                )
                .into());
            }
        };
        let options = Self {
            from: kwargs.get("from")?,
            mode,
            inherits_mode,
            balance: kwargs.get("balance")?,
            hash_type: kwargs.get("hash_type")?,
        };
        kwargs.assert_all_used()?;
        Ok(options)
    }
}
