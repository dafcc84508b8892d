//! A request in a frontend of the bundled libraries, with the engine that runs its stages.

use std::fmt::Write as _;

use haptic_route_reader::RenderLookups;
use request_engine::{
    BodyState, Connection, Engine, EngineSettings, FoundRoute, Headers, IncomingRequest, Interrupt, StageSettings,
    Variables, inspection,
};
use route_model::text;

use super::environment::OfflineEnvironment;
use crate::RouteQuery;

/// A request in the frontend of a render.
pub(super) struct Frontend {
    pub(super) engine: Engine,
    pub(super) sent: RouteQuery,
    /// The path under which the request's routes are listed.
    pub(super) path: String,
    /// The path and the query as the client sends them.
    pub(super) sent_target: String,
    /// Whether the target and the headers exceed `max_header_bytes`.
    pub(super) is_oversized: bool,
    header_lines: String,
}

impl Frontend {
    pub(super) fn new(render: &RenderLookups<'_>, mut sent: RouteQuery) -> Self {
        let settings = read_settings(render);

        // A client escapes bytes above 127.
        sent.path = text::encode_path(&sent.path);
        let normal = settings
            .stages
            .normalizes_paths
            .then(|| inspection::normalize_path(sent.path.as_bytes()))
            .flatten();
        let mut header_lines = format!("host: {}\n", sent.authority);
        for (name, value) in &sent.headers {
            // Writing to a string cannot fail.
            let _ = writeln!(header_lines, "{name}: {value}");
        }
        let head_bytes = sent.path.len() + sent.query.len() + header_lines.len();

        Self {
            is_oversized: head_bytes > settings.max_target_bytes,
            engine: Engine::new(settings),
            path: normal
                .and_then(|path| String::from_utf8(path).ok())
                .unwrap_or_else(|| sent.path.clone()),
            sent_target: [&*sent.path, &sent.query].concat(),
            header_lines,
            sent,
        }
    }

    /// Returns the request as it arrives at the bind named `socket`, or at the ports of the Ingresses for `None`.
    pub(super) fn request<'a>(&'a self, socket: Option<&'a str>, is_tls: bool) -> IncomingRequest<'a> {
        let connection = Connection {
            socket: socket.unwrap_or_default(),
            is_tls,
            server_name: self.sent.host.as_bytes(),
            has_ingresses: socket.is_none(),
            ..Connection::default()
        };
        let content_length = self.sent.headers.iter().find(|(name, _)| name == "content-length");
        let known_bytes = content_length.and_then(|(_, value)| value.parse().ok()).unwrap_or(0);
        IncomingRequest {
            connection,
            method: self.sent.method.as_bytes(),
            version: "1.1",
            url: self.sent_target.as_bytes(),
            target: self.sent_target.as_bytes().into(),
            headers: Headers::parse(self.header_lines.as_bytes()),
            body: BodyState {
                known_bytes,
                ..BodyState::NONE
            },
            client_timeout_ms: 0,
            variables: Variables {
                client: self.sent.client.to_string(),
                ..Variables::default()
            },
            found: FoundRoute::default(),
        }
    }

    /// Returns the shared Gateway that owns the request's host on the ports of the Ingresses.
    pub(super) fn find_shared_gateway(&self, render: &mut RenderLookups<'_>) -> Result<Option<String>, Interrupt> {
        let environment = &mut OfflineEnvironment::new(render, None);
        let gateway = Engine::find_shared_gateway(environment, self.sent.host.as_bytes(), self.path.as_bytes())?;
        Ok(gateway.map(|gateway| gateway.to_string()))
    }
}

fn read_settings(render: &RenderLookups<'_>) -> EngineSettings {
    // A custom main template may include neither the normalization rules nor the request engine.
    let normalizes_by_rules = render.config_contains("normalize-uri path-strip-dotdot");
    let has_engine = render.config_contains("lua.decide");
    let normalizes_by_engine = render.setting("normalize_paths") == true && has_engine;
    let nginx_defaults = render.setting("nginx_defaults");
    let https_port = render
        .setting("public_https_port")
        .as_u64()
        .and_then(|port| port.try_into().ok());
    let stages = StageSettings {
        // The engine then makes the checks of the syntax that HAProxy otherwise makes itself.
        admits_raw_urls: true,
        normalizes_paths: normalizes_by_rules || normalizes_by_engine,
        health_path: render.setting("health_path").as_str().unwrap_or_default().to_owned(),
        has_nginx_defaults: !nginx_defaults.is_null(),
        keeps_underscores: nginx_defaults["underscores_in_headers"] == true,
        redirects_to_https: render.setting("https_redirect") == true,
        public_https_port: https_port.filter(|port| *port != 443),
        ..StageSettings::default()
    };
    let max_header_bytes = render
        .setting("max_header_bytes")
        .as_u64()
        .and_then(|bytes| bytes.try_into().ok());
    EngineSettings {
        max_target_bytes: max_header_bytes.unwrap_or(usize::MAX),
        has_trusted_proxies: !render.setting("trusted_proxies")[0].is_null(),
        restores_nginx_paths: nginx_defaults["original_path"] != false,
        // A trace shows no response body, and its request has no trailers and no proxy in front.
        error_pages: Vec::new(),
        relays_forwarded_host: false,
        stages,
    }
}
