//! The filters of a target, which are `name=value` parameters in its text.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::{
    headers::{HeaderNames, Headers, decode_block, encode_block},
    text,
};

/// The text form of a filter's value.
trait Parameter: Sized {
    fn encode(&self) -> String;
    fn decode(text: &str) -> Option<Self>;
}

macro_rules! filters {
    ($($name:ident: $type:ty,)*) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct Filters {
            $(#[serde(skip_serializing_if = "Option::is_none")] pub $name: Option<$type>,)*
        }

        impl Filters {
            pub(crate) fn parameters(&self) -> Vec<(&'static str, String)> {
                let all = [$((stringify!($name), self.$name.as_ref().map(Parameter::encode))),*];
                all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
            }

            pub(crate) fn set_parameter(&mut self, name: &str, value: &str) -> Option<()> {
                match name {
                    $(stringify!($name) => self.$name = Some(Parameter::decode(value)?),)*
                    _ => return None,
                }
                Some(())
            }
        }
    };
}

filters! {
    plain: String,
    body: u64,
    hsts: String,
    https: u64,
    https_port: String,
    timeout: u64,
    tunnel: u64,
    connect: u64,
    queue: u64,
    deadline: u64,
    attempt: u64,
    retries: u64,
    backoff: u64,
    codes: Vec<u16>,
    host: String,
    path: String,
    prefix: String,
    cut: u64,
    redirect: u64,
    scheme: String,
    port: String,
    request_remove: HeaderNames,
    request_add: Headers,
    response_remove: HeaderNames,
    response_add: Headers,
    cors: Vec<String>,
    cors_pattern: String,
    cors_mode: String,
    cors_methods: Vec<String>,
    cors_headers: Vec<String>,
    cors_expose: Vec<String>,
    cors_credentials: String,
    cors_max_age: u64,
    mirror: Vec<String>,
    nginx: Vec<String>,
}

// === impl Filters ===

impl Filters {
    pub const REDIRECT_STATUSES: [u64; 5] = [301, 302, 303, 307, 308];
    /// HAProxy's largest timeout, which means no timeout.
    pub const MAX_MILLISECONDS: u64 = (1 << 31) - 1;
    pub const MAX_RETRIES: u64 = 10;
    pub const RETRY_STATUSES: RangeInclusive<u16> = 400..=599;
    /// The defaults of nginx from which the filter `nginx` can exempt a route.
    pub const NGINX_EXCEPTIONS: [&str; 6] = ["hsts", "path", "relative", "server", "stream", "underscores"];

    /// Returns the value for the filter `plain`, which lets a request without a body skip the other filters: `any`, or
    /// `https` if only HTTPS requests may. Returns `None` if such a request needs these filters.
    pub fn shortcut(&self) -> Option<&'static str> {
        let skippable = [
            "plain",
            "body",
            "hsts",
            "https",
            "https_port",
            "timeout",
            "tunnel",
            "connect",
            "queue",
            "nginx",
        ];
        let parameters = self.parameters();
        let is_plain = !parameters.is_empty() && parameters.iter().all(|(name, _)| skippable.contains(name));
        is_plain.then_some(if self.https.unwrap_or(0) == 0 { "any" } else { "https" })
    }

    /// Returns whether a filter belongs to the library `route-policies`.
    pub(crate) fn needs_policy_rules(&self) -> bool {
        self.hsts.is_some()
            || self.nginx.is_some()
            || [self.body, self.https, self.tunnel, self.connect, self.queue] != [None; 5]
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let is_status = |status: u64| Self::REDIRECT_STATUSES.contains(&status);
        let is_duration = |milliseconds: &u64| (1..=Self::MAX_MILLISECONDS).contains(milliseconds);
        let is_port = |port: &String| {
            port.strip_prefix(':')
                .is_some_and(|number| number.parse::<u16>().is_ok())
        };
        let is_one_of =
            |value: &Option<String>, known: &[&str]| value.as_deref().is_none_or(|value| known.contains(&value));
        let lists = [&self.cors, &self.cors_methods, &self.cors_headers, &self.cors_expose];
        let is_mirror = |mirror: &String| {
            mirror
                .split_once(':')
                .is_some_and(|(share, _)| share.parse::<u64>().is_ok())
        };
        let requirements = [
            (
                self.host.iter().all(|host| text::is_word(host, 1..=4096, "._:-")),
                "`host` must be a host name",
            ),
            (
                self.path
                    .iter()
                    .chain(&self.prefix)
                    .all(|path| text::is_path(path, "'")),
                "`path` or `prefix` must be a URL path",
            ),
            (
                self.redirect.is_none_or(is_status),
                "`redirect` must be 301, 302, 303, 307 or 308",
            ),
            (
                self.https.is_none_or(|status| status == 0 || is_status(status)),
                "`https` must be 0 or the status of a redirect",
            ),
            (
                self.port.iter().chain(&self.https_port).all(is_port),
                "`port` or `https_port` must be `:PORT`",
            ),
            (
                is_one_of(&self.scheme, &["http", "https"]),
                "`scheme` must be http or https",
            ),
            (
                is_one_of(&self.cors_mode, &["pass", "options"]),
                "`cors_mode` must be pass or options",
            ),
            (
                is_one_of(&self.cors_credentials, &["true"]),
                "`cors_credentials` must be \"true\"",
            ),
            (
                self.mirror.iter().flatten().all(is_mirror),
                "`mirror` must list PER_MILLION:BACKEND",
            ),
            (
                lists
                    .into_iter()
                    .flatten()
                    .flatten()
                    .chain(&self.hsts)
                    .all(|line| text::is_line(line, usize::MAX)),
                "for CORS or HSTS must have no control characters",
            ),
            (
                self.nginx
                    .iter()
                    .flatten()
                    .all(|word| Self::NGINX_EXCEPTIONS.contains(&word.as_str())),
                "`nginx` can list only hsts, path, relative, server, stream and underscores",
            ),
            (
                [self.deadline, self.attempt, self.backoff]
                    .iter()
                    .flatten()
                    .all(is_duration),
                "`deadline`, `attempt` or `backoff` must be from 1 to 2147483647 milliseconds",
            ),
            (
                self.attempt
                    .is_none_or(|attempt| self.timeout.is_some_and(|timeout| timeout <= attempt)),
                "`attempt` needs a `timeout` that is not longer",
            ),
            (
                self.retries
                    .is_none_or(|retries| (1..=Self::MAX_RETRIES).contains(&retries)),
                "`retries` must be from 1 to 10",
            ),
            (
                self.retries.is_some() || self.backoff.is_none() && self.codes.is_none(),
                "`retries` is missing",
            ),
            (
                self.codes
                    .iter()
                    .flatten()
                    .all(|code| Self::RETRY_STATUSES.contains(code)),
                "`codes` must list statuses from 400 to 599",
            ),
            (
                self.plain.is_none() || self.plain.as_deref() == self.shortcut(),
                "`plain` would skip other filters",
            ),
        ];
        if let Some((_, problem)) = requirements.iter().find(|(is_valid, _)| !is_valid) {
            return Err(format!("the filter {problem}"));
        }
        let added = self
            .request_add
            .iter()
            .chain(&self.response_add)
            .flat_map(|headers| &headers.0);
        let removed = self
            .request_remove
            .iter()
            .chain(&self.response_remove)
            .flat_map(|names| &names.0);
        for (name, value) in added
            .map(|[name, value]| (name, value.as_str()))
            .chain(removed.map(|name| (name, "")))
        {
            if !text::is_token(name) || ["content-length", "transfer-encoding"].contains(&&*name.to_ascii_lowercase()) {
                return Err(format!("`{name}` is not the name of a header that a route can edit"));
            }
            // The value is not quoted, because it may be a credential.
            if value.contains(|c: char| c.is_control() && c != '\t') {
                return Err(format!("the value of header `{name}` contains a control character"));
            }
        }
        Ok(())
    }
}

// === impl Parameter ===

impl Parameter for u64 {
    fn encode(&self) -> String {
        self.to_string()
    }

    fn decode(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl Parameter for String {
    fn encode(&self) -> String {
        text::encode(self, "/:")
    }

    fn decode(text: &str) -> Option<Self> {
        text::decode(text)
    }
}

impl Parameter for Vec<String> {
    fn encode(&self) -> String {
        self.iter()
            .map(|item| text::encode(item, ""))
            .collect::<Self>()
            .join(",")
    }

    fn decode(text: &str) -> Option<Self> {
        text.split_terminator(',').map(text::decode).collect()
    }
}

/// Statuses have no separator, because only numbers cross a hop inside HAProxy.
impl Parameter for Vec<u16> {
    fn encode(&self) -> String {
        self.iter().map(u16::to_string).collect()
    }

    fn decode(text: &str) -> Option<Self> {
        text.as_bytes()
            .chunks(3)
            .map(|digits| str::from_utf8(digits).ok()?.parse().ok())
            .collect()
    }
}

impl Parameter for HeaderNames {
    fn encode(&self) -> String {
        encode_block(&self.0.iter().map(String::as_str).chain([""]).collect::<Vec<_>>())
    }

    fn decode(text: &str) -> Option<Self> {
        Some(Self(decode_block(text)?.split_last()?.1.to_vec()))
    }
}

impl Parameter for Headers {
    fn encode(&self) -> String {
        // HTTP/2 forbids white space around a value.
        let texts = self.0.iter().flatten().map(|text| text.trim_matches([' ', '\t']));
        encode_block(&texts.chain(["", ""]).collect::<Vec<_>>())
    }

    fn decode(text: &str) -> Option<Self> {
        Some(Self(decode_block(text)?.as_chunks().0.split_last()?.1.to_vec()))
    }
}
