//! What the rules of the bundled libraries do to a request before the engine gets it.

use std::net::IpAddr;

use request_engine::{Engine, EngineSettings, Forwarding, Interrupt, inspection};
use route_model::text;
use serde::Deserialize;

use crate::{environment::OfflineEnvironment, render::Render};

const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";

/// A request as the client sends it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct SentRequest {
    pub(crate) method: String,
    pub(crate) is_https: bool,
    /// The value of the `Host` header.
    pub(crate) authority: String,
    pub(crate) host: String,
    pub(crate) path: String,
    /// Empty, or the query with its `?`.
    pub(crate) query: String,
    /// The names are in lower case.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) client: IpAddr,
}

/// A request in the frontend of a render.
pub(crate) struct Frontend {
    pub(crate) engine: Engine,
    pub(crate) sent: SentRequest,
    /// The normalized path.
    pub(crate) path: String,
    /// Whether the proxy rejects the path.
    pub(crate) has_invalid_escape: bool,
    redirects_to_https: bool,
    public_https_port: u64,
}

impl Frontend {
    pub(crate) fn new(render: &mut Render<'_>, mut sent: SentRequest) -> translation::Result<Self> {
        let by_rules = render.config_contains("normalize-uri path-strip-dotdot");
        let (by_engine, is_wanted) = (render.config_contains("lua.inspect_target"), render.setting("normalize_paths"));
        let [header_bytes, proxies, redirect, port] =
            ["max_header_bytes", "trusted_proxies", "https_redirect", "public_https_port"].map(|it| render.setting(it));
        let nginx_defaults = render.setting("nginx_defaults");
        render.0.wait()?;
        // A client escapes bytes above 127.
        sent.path = text::encode_path(&sent.path);
        let engine = Engine::new(EngineSettings {
            max_target_bytes: header_bytes.as_u64().and_then(|bytes| bytes.try_into().ok()).unwrap_or(usize::MAX),
            has_trusted_proxies: !proxies[0].is_null(),
            restores_nginx_paths: nginx_defaults["original_path"] != false,
            // A trace shows no response body, and its request has no trailers and no proxy in front.
            error_pages: Vec::new(),
            relays_forwarded_host: false,
            forwards_trailers: false,
        });
        let normal = if by_rules || by_engine && is_wanted == true {
            inspection::normalize_path(sent.path.as_bytes()).and_then(|path| String::from_utf8(path).ok())
        } else {
            Some(sent.path.clone())
        };
        Ok(Self {
            engine,
            has_invalid_escape: normal.is_none(),
            path: normal.unwrap_or_else(|| sent.path.clone()),
            sent,
            redirects_to_https: redirect == true,
            public_https_port: port.as_u64().unwrap_or(443),
        })
    }

    pub(crate) fn target(&self) -> String {
        [&*self.path, &self.sent.query].concat()
    }

    /// Returns the lines of the headers after the snippet `frontend/10-forwarded`.
    pub(crate) fn headers(&self, is_https: bool) -> String {
        let SentRequest { authority, headers, client, .. } = &self.sent;
        let (scheme, default_port) = if is_https { ("https", 443) } else { ("http", 80) };
        let port: u16 = authority.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(default_port);
        let mut lines = format!("host: {authority}\n");
        for (name, value) in headers.iter().filter(|(name, _)| !is_forwarding_header(name)) {
            lines += &format!("{name}: {value}\n");
        }
        format!(
            "{lines}x-forwarded-for: {client}\nx-forwarded-proto: {scheme}\nx-forwarded-host: {authority}\n\
             x-forwarded-port: {port}\nx-real-ip: {client}\n"
        )
    }

    pub(crate) fn forwarding(&self) -> Forwarding<'_> {
        let value = |name| self.sent.headers.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_bytes());
        Forwarding { values: Forwarding::NAMES.map(|it| value(it).unwrap_or_default()), ..Forwarding::default() }
    }

    /// Returns the shared Gateway that holds the host on the ports of the Ingresses, as `frontend/49-shared-gateways` does.
    pub(crate) fn find_holder(&self, render: &mut Render<'_>) -> Result<Option<String>, Interrupt> {
        let host = &self.sent.host;
        let challenge = self.path.starts_with(CHALLENGE_PATH).then(|| format!("{host}{}", self.path));
        let names = challenge.iter().chain([host]).map(|name| ("maps/shared-hosts.map", name.as_str()));
        let parent = host.split_once('.').map(|(_, parent)| ("maps/shared-parents.map", parent));
        let holder = match names.chain(parent).find_map(|(map, key)| render.entry(map, key)) {
            Some(entry) => Some(entry.value.into()),
            None => Engine::find_holder(&mut OfflineEnvironment::new(render, None), host.as_bytes())?,
        };
        Ok(holder.filter(|holder| holder.contains('/')).map(|holder| holder.to_string()))
    }

    /// Returns the location to which the snippet `routed/20-https-redirect` redirects a plain HTTP request. The global
    /// setting does not apply to a route that decides on its own redirect.
    pub(crate) fn https_location(
        &self,
        render: &mut Render<'_>,
        backend: &str,
        has_own_redirect: bool,
    ) -> Option<String> {
        let is_wanted = render.entry("maps/https-redirect.map", backend).map(|entry| entry.value == "true");
        let is_exempt = self.redirects_to_https && has_own_redirect || self.path.starts_with(CHALLENGE_PATH);
        let host = self.sent.authority.split(':').next().unwrap_or_default();
        let port = if self.public_https_port == 443 { String::new() } else { format!(":{}", self.public_https_port) };
        (is_wanted.unwrap_or(self.redirects_to_https) && !is_exempt)
            .then(|| format!("https://{host}{port}{}", self.target()))
    }
}

fn is_forwarding_header(name: &str) -> bool {
    let dashed = name.replace('_', "-");
    dashed.starts_with("x-forwarded")
        || ["x-real-ip", "x-original-forwarded-for", "x-scheme", "forwarded", "proxy"].contains(&dashed.as_str())
        || ["forwarded_for", "_forwarded-for"].iter().any(|end| name.ends_with(end))
}
