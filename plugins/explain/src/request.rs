//! Traces a request, and summarizes the result.

use route_model::{CLOSED_BACKEND, Target, text};
use serde::{Deserialize, Serialize};
use translation::Translation;

use crate::{
    paths::{self, Lookup},
    patterns::{self, PatternMatch},
    render::{Backend, MapEntry, Render},
    tables::{self, ListenerRoutes},
    words,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    pub(crate) host: String,
    pub(crate) path: String,
}

#[derive(Default, Serialize)]
pub(crate) struct Trace {
    path: String,
    summary: String,
    /// The names under which objects can claim the host.
    names: Vec<String>,
    tried: Vec<Lookup>,
    entry: Option<MapEntry>,
    pattern: Option<String>,
    policies: Vec<String>,
    backend: Option<Backend>,
    listeners: Vec<ListenerRoutes>,
}

pub(crate) fn trace(translation: &mut Translation, mut request: Request) -> translation::Result<Trace> {
    let render = &mut Render(translation);
    let normalizes = render.config_contains("normalize-uri path-strip-dotdot");
    // The maps have bytes above 127 as escapes.
    request.path = text::encode_path(&request.path);
    let has_maps = paths::MAPS.map(|map| render.has_map(map)).contains(&true);
    render.0.wait()?;
    if normalizes {
        request.path = text::normalize_path(&request.path);
    }
    let mut trace = Trace {
        path: request.path.clone(),
        names: tables::host_names(&request.host).into_iter().filter(|name| !name.is_empty()).collect(),
        listeners: tables::listener_routes(render, &request),
        ..Trace::default()
    };
    if has_maps {
        trace.find_route(render, &request);
    } else {
        "this configuration has none of the route maps of the `base` library and uses its own routing rules; search for \
         them by text"
            .clone_into(&mut trace.summary);
    }
    Ok(trace)
}

impl Trace {
    fn find_route(&mut self, render: &mut Render<'_>, request: &Request) {
        let plain = paths::look_up(render, request, &mut self.tried);
        let mut unevaluated = Vec::new();
        let matched = patterns::find(render, request, plain.as_ref(), &mut unevaluated);
        let key_host = plain.as_ref().map_or("", |plain| &plain.host).to_owned();
        self.entry = plain.map(|plain| plain.entry);
        if let Some(PatternMatch { pattern, entry }) = matched {
            self.tried.push(Lookup::of_pattern(&entry));
            (self.pattern, self.entry) = (Some(pattern), Some(entry));
        }
        self.summary = match (self.entry.clone(), self.listeners.len()) {
            (Some(entry), _) if paths::is_closed(render, request, &key_host, &entry.value) => paths::CLOSED.into(),
            (Some(entry), _) => self.follow(render, &entry),
            (None, 0) => {
                "no route: the frontend's default backend handles the request (a 404 in the `base` library)".into()
            }
            (None, _) if self.listeners.iter().all(ListenerRoutes::is_closed) => paths::CLOSED.into(),
            (None, 1) => "has routes on 1 listener".into(),
            (None, count) => format!("has routes on {count} listeners"),
        };
        for pattern in unevaluated {
            self.summary += &format!("; it may match the pattern {pattern} instead, which only HAProxy can evaluate");
        }
    }

    /// Describes the target of an entry, and returns the summary.
    fn follow(&mut self, render: &mut Render<'_>, entry: &MapEntry) -> String {
        if entry.value.starts_with('?') {
            self.listeners.insert(0, tables::of_default_listener(render, entry));
            return "has a route with conditions or several backends".to_owned();
        }
        let Some((target, _)) = Target::decode(&entry.value) else {
            return "has a map value that is not a valid target".to_owned();
        };
        self.policies = words::describe(&target);
        let name = &target.backend;
        if name == CLOSED_BACKEND {
            return "is closed with 403".to_owned();
        }
        self.backend = render.backend(name);
        let servers = match self.backend.as_ref().map(|backend| (backend.total, backend.enabled)) {
            _ if target.filters.redirect.is_some() => return "is redirected".to_owned(),
            None => {
                "no template declares with backend(): either haproxy.cfg defines it directly, or the default backend \
                     handles the request"
                    .to_owned()
            }
            Some((0, _)) => "has no servers, so clients get 503".to_owned(),
            Some((_, 0)) => "has only disabled servers, so clients get 503".to_owned(),
            Some((1, _)) => "has 1 server".to_owned(),
            Some((total, _)) => format!("has {total} servers"),
        };
        format!("goes to backend {name}, which {servers}")
    }
}

impl Request {
    /// Returns the hosts of the path maps in lookup order: the name, its wildcard, and the empty one for any host.
    pub(crate) fn hosts(&self) -> [String; 3] {
        [self.host.clone(), format!("*.{}", self.host.split_once('.').map_or("", |(_, parent)| parent)), String::new()]
    }
}
