//! Parses the facts: the request data that the snippet `_engine-facts` formats as one text for each call of the engine.

use std::{borrow::Cow, ops::RangeInclusive};

use bstr::ByteSlice as _;
use request_engine::{BodyState, Connection, FoundRoute, IncomingRequest, Protocol, Stage, Variables};

use crate::{
    Txn,
    lines::{FactLines, complete, counted},
};

/// The number of lines before the first that may be long.
const SHORT_FACTS: usize = 18;

/// One call of the engine by the rules.
pub(crate) struct EngineCall<'a> {
    pub(crate) stages: RangeInclusive<Stage>,
    /// The last stage of each later call, separated by commas, if the rules between the calls change nothing.
    later_ends: &'a [u8],
    /// Whether the rules can pass a large body to the agent.
    pub(crate) has_uploads: bool,
    /// Whether only the agent gets records of the level `debug`.
    pub(crate) counts_unlogged: bool,
    /// The address that HAProxy has for the client.
    pub(crate) source: Cow<'a, str>,
    /// The path and the query that HAProxy has.
    pub(crate) target: Cow<'a, [u8]>,
    pub(crate) request: IncomingRequest<'a>,
}

impl EngineCall<'_> {
    /// Becomes the next call, as it is once the rules have applied this one's result. Returns false if that is unknown.
    pub(crate) fn advance(&mut self) -> bool {
        let (end, rest) = self.later_ends.split_once_str(",").unwrap_or((self.later_ends, b""));
        let start = Stage::ALL.into_iter().find(|stage| stage > self.stages.end());
        let (Some(start), Some(end)) = (start, Stage::from_name(end)) else {
            return false;
        };

        self.stages = start..=end;
        self.later_ends = rest;
        self.request.headers.forget_edits();
        if self.source != self.request.variables.client {
            self.source = self.request.variables.client.clone().into();
        }
        self.target.clone_from(&self.request.target);
        true
    }
}

/// Returns `None` if HAProxy has cut the text, at the end of its buffer or at a zero byte.
pub(crate) fn read(text: &[u8]) -> Option<EngineCall<'_>> {
    let mut lines = FactLines(text);
    let mut words = lines.next()?.split(|byte| *byte == b' ');
    let stages = Stage::from_name(words.next()?)?..=Stage::from_name(words.next()?)?;
    let has_ingresses = words.clone().any(|word| word == b"ingresses");
    let counts_unlogged = words.clone().any(|word| word == b"counts");
    let later_ends = words
        .clone()
        .find_map(|word| word.strip_prefix(b"then="))
        .unwrap_or_default();
    let has_uploads = words.any(|word| word == b"uploads");

    let source = lines.text()?;
    let is_tls = lines.flag()?;
    let socket = lines.text()?;
    let is_http_1 = lines.flag()?;
    let version = lines.text().unwrap_or_default();
    let protocol = match lines.next()? {
        _ if !is_http_1 => Protocol::Multiplexed,
        name if name.is_empty() || name.starts_with(b"HTTP/") => Protocol::Http1,
        _ => Protocol::Foreign,
    };
    let method = lines.next()?;
    let is_complete = lines.flag()?;
    let known_bytes = lines.number()?.max(lines.number()?).unwrap_or(0);
    let client_timeout_ms = lines.number()?.unwrap_or(0);
    let url_length: usize = lines.number()?.unwrap_or(0);

    let variables = Variables {
        client: source.to_owned(),
        is_from_trusted_proxy: !lines.next()?.is_empty(),
        is_moved: !lines.next()?.is_empty(),
        scheme: lines.next()?.to_vec(),
        listener: lines.text()?.to_owned(),
        request_id: lines.next()?.to_vec(),
        backend: lines.text()?.to_owned(),
        route: lines.text()?.to_owned(),
        filters: lines.text()?.to_owned(),
        hsts: lines.next()?.to_vec(),
        sent_target: lines.next()?.to_vec(),
        sent_forwarding: lines.next()?.to_vec(),
        host: lines.counted()?.to_vec(),
        path: lines.counted()?.to_vec(),
    };
    let server_name = lines.counted()?;
    let url = lines.next().filter(|url| url.len() == url_length)?;
    let target = lines.next()?;
    lines
        .number()?
        .filter(|header_bytes: &usize| *header_bytes == lines.0.len())?;
    let request = IncomingRequest {
        connection: Connection {
            socket,
            protocol,
            is_tls,
            server_name,
            has_ingresses,
        },
        method,
        version,
        url,
        target: target.into(),
        headers: lines.headers()?,
        body: BodyState {
            known_bytes,
            is_complete,
        },
        client_timeout_ms,
        variables,
        found: FoundRoute::default(),
    };
    Some(EngineCall {
        stages,
        later_ends,
        has_uploads,
        counts_unlogged,
        source: source.into(),
        target: target.into(),
        request,
    })
}

/// Returns the whole text for [`read`].
pub(crate) fn fetch(txn: &Txn) -> mlua::Result<Vec<u8>> {
    let facts = txn.text("req.facts")?;
    let text = [&facts[..], &txn.text("req.haptic_headers")?].concat();
    if read(&text).is_some() {
        return Ok(text);
    }
    let long = [
        txn.text("txn.backend")?,
        txn.text("txn.route")?,
        txn.text("txn.filters")?,
        txn.text("txn.hsts")?,
        txn.text("txn.sent_target")?,
        txn.text("txn.sent_forwarding")?,
        counted(txn.text("txn.host")?),
        counted(txn.text("txn.path")?),
        counted(txn.fetch("ssl_fc_sni", ())?.to_ascii_lowercase()),
        txn.fetch("url", ())?,
        txn.fetch("pathq", ())?,
        // A format that HAProxy has cut has not set `req.haptic_headers`.
        txn.fetch("req_hdrs", ())?.len().to_string().into(),
    ];
    complete(txn, &facts, SHORT_FACTS, &long)
}
