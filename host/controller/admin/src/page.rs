//! The status page: one templated HTML document whose forms work without JavaScript, and the same data as JSON.
//!
//! All output is HTML-escaped. The page loads no external resources, and its Content Security Policy forbids them. Its
//! script only refreshes the page and displays relative times.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use axum::{
    Json, Router,
    extract::{Query, State},
    http::{HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use haptic_explain::{
    Explainer, FaultsByBackend, InvalidRequest, LineResult, RouteQuery, TracedRequest, describe_fault,
};
use haptic_util::html_escape;
use minijinja::{Environment, Value, context, value::Serde};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    task::{JoinError, spawn_blocking},
    time::sleep,
};

use crate::{
    Health,
    overview::{Overview, RequestChecks, RoutePage, StatusDocument},
};

const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// Maximum length of a search field, in characters. Longer input is truncated.
const MAX_SEARCH_CHARS: usize = 2_000;
/// Time between the two readings that `/debug/routes` takes if the pods have no earlier one.
const MEASURING_TIME: Duration = Duration::from_secs(1);

static PAGES: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut pages = Environment::new();
    // Templates whose names end in .html are auto-escaped.
    pages
        .add_template("page.html", include_str!("page/page.html"))
        .expect("the template is a constant");
    pages
        .add_template("answers.html", include_str!("page/answers.html"))
        .expect("the template is a constant");
    pages
        .add_template("routes.html", include_str!("page/routes.html"))
        .expect("the template is a constant");
    pages
        .add_template("problems.html", include_str!("page/problems.html"))
        .expect("the template is a constant");
    pages.add_filter("short", |digest: &str| digest.chars().take(12).collect::<String>());
    pages.add_filter("bytes", bytes);
    pages.add_filter("breakable", breakable);
    pages.add_filter("count", count);
    pages.add_filter("rate", rate);
    pages
});

#[derive(Clone)]
struct PageState {
    health: Health,
    overview: Overview,
}

/// The search form's fields. Empty fields are ignored.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct Search {
    line: String,
    host: String,
    path: String,
    method: String,
    /// One `NAME: VALUE` on each line.
    headers: String,
    client: String,
}

/// The search text and the page of the route list.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RouteSearch {
    routes: String,
    page: String,
}

/// The parameters of a URL. No parameter is invalid, and the last of a name counts.
#[derive(Deserialize)]
#[serde(transparent)]
struct Parameters(BTreeMap<String, String>);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SearchResults {
    #[serde(skip_serializing_if = "Option::is_none")]
    lines: Option<LineResult>,
    #[serde(skip_serializing_if = "Option::is_none")]
    route: Option<TracedRequest>,
}

/// Builds the read-only routes. Methods other than GET and HEAD are rejected.
pub(crate) fn router(health: Health, overview: Overview) -> Router {
    Router::new()
        .route("/", get(page))
        .route(
            "/status.css",
            get(|| async { asset("text/css; charset=utf-8", include_str!("page/status.css")) }),
        )
        .route(
            "/status.js",
            get(|| async { asset("text/javascript; charset=utf-8", include_str!("page/status.js")) }),
        )
        .route(
            "/icon.svg",
            get(|| async { asset("image/svg+xml", include_str!("page/icon.svg")) }),
        )
        .route("/debug/status", get(status))
        .route("/debug/routes", get(routes))
        .route("/debug/haproxy.cfg", get(config))
        .route("/debug/explain", get(explain))
        .with_state(PageState { health, overview })
}

async fn page(State(state): State<PageState>, Query(parameters): Query<Parameters>) -> Response {
    let query: Search = parameters.parse();
    let list: RouteSearch = parameters.parse();
    let (request_checks, health) = tokio::join!(state.overview.request_checks(), state.overview.pod_health());
    let routes = match state.overview.routes(list.text(), list.page(), &health).await {
        Ok(routes) => routes,
        Err(error) => return internal_error(&error),
    };
    let html = spawn_blocking(move || {
        let status = state.document(request_checks);
        let (answers, error) = match query.answers(&state.overview, &health.faults) {
            Ok(answers) => (answers, None),
            Err(error) => (None, Some(error.to_string())),
        };
        let template = PAGES.get_template("page.html")?;
        template.render(context! {
            status => Value::from(Serde(&status)),
            routes => Value::from(Serde(&routes)),
            query => list.text(),
            search => Value::from(Serde(query.truncated())),
            answers => Value::from(Serde(&answers)),
            search_error => error,
            server_faults => Value::from(Serde(describe_faults(&health.faults))),
        })
    })
    .await;
    match html {
        Ok(Ok(html)) => {
            let policy = HeaderName::from_static("content-security-policy");
            (
                [(header::CONTENT_TYPE, "text/html; charset=utf-8"), (policy, POLICY)],
                html,
            )
                .into_response()
        }
        Ok(Err(error)) => internal_error(&error),
        Err(error) => internal_error(&error),
    }
}

async fn status(State(state): State<PageState>) -> Response {
    let request_checks = state.overview.request_checks().await;
    match spawn_blocking(move || state.document(request_checks)).await {
        Ok(document) => Json(document).into_response(),
        Err(error) => internal_error(&error),
    }
}

async fn routes(State(state): State<PageState>, Query(parameters): Query<Parameters>) -> Response {
    let list: RouteSearch = parameters.parse();
    let mut routes = state.routes(&list).await;
    if matches!(&routes, Ok(Some(routes)) if routes.measuring) {
        sleep(MEASURING_TIME).await;
        routes = state.routes(&list).await;
    }
    match routes {
        Ok(Some(routes)) => Json(routes).into_response(),
        Ok(None) => nothing_rendered(),
        Err(error) => internal_error(&error),
    }
}

async fn explain(State(state): State<PageState>, Query(parameters): Query<Parameters>) -> Response {
    let search: Search = parameters.parse();
    if search.is_empty() {
        const USAGE: &str = "specify what to explain: ?line=NUMBER, ?line=TEXT, or ?host=HOST&path=PATH\n";
        return (StatusCode::BAD_REQUEST, USAGE).into_response();
    }
    let health = state.overview.pod_health().await;
    let answers = spawn_blocking(move || search.answers(&state.overview, &health.faults)).await;
    match answers {
        Ok(Ok(Some(answers))) => Json(answers).into_response(),
        Ok(Ok(None)) => nothing_rendered(),
        Ok(Err(error)) => (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
        Err(error) => internal_error(&error),
    }
}

async fn config(State(state): State<PageState>) -> Response {
    match spawn_blocking(move || state.overview.explain(|explainer| explainer.config())).await {
        Ok(Some(Some(text))) => ([(header::X_CONTENT_TYPE_OPTIONS, "nosniff")], text).into_response(),
        Ok(Some(None)) => (
            StatusCode::FORBIDDEN,
            "haproxy.cfg is withheld, because it has a private key\n",
        )
            .into_response(),
        Ok(None) => nothing_rendered(),
        Err(error) => internal_error(&error),
    }
}

// === impl PageState ===

impl PageState {
    fn document(&self, request_checks: Option<RequestChecks>) -> StatusDocument {
        let mut document = self.overview.document(self.health.healthz());
        document.request_checks = request_checks;
        document
    }

    async fn routes(&self, list: &RouteSearch) -> Result<Option<RoutePage>, JoinError> {
        let health = self.overview.pod_health().await;
        self.overview.routes(list.text(), list.page(), &health).await
    }
}

// === impl Parameters ===

impl Parameters {
    /// Returns a form whose fields are all optional texts.
    fn parse<T: DeserializeOwned + Default>(&self) -> T {
        serde_json::from_value(serde_json::json!(self.0)).unwrap_or_default()
    }
}

// === impl RouteSearch ===

impl RouteSearch {
    fn text(&self) -> String {
        self.routes.trim().chars().take(MAX_SEARCH_CHARS).collect()
    }

    fn page(&self) -> usize {
        self.page.trim().parse().unwrap_or(1)
    }
}

// === impl Search ===

impl Search {
    fn is_empty(&self) -> bool {
        [&self.line, &self.host, &self.path]
            .iter()
            .all(|field| field.trim().is_empty())
    }

    /// Truncates each field to a length that no real line, host or path exceeds.
    fn truncated(&self) -> Self {
        let cut = |text: &str| text.chars().take(MAX_SEARCH_CHARS).collect();
        Self {
            line: cut(&self.line),
            host: cut(&self.host),
            path: cut(&self.path),
            method: cut(&self.method),
            headers: cut(&self.headers),
            client: cut(&self.client),
        }
    }

    /// Runs the search. Returns `None` if it is empty or nothing has been rendered yet.
    fn answers(&self, overview: &Overview, faults: &FaultsByBackend) -> Result<Option<SearchResults>, InvalidRequest> {
        if self.is_empty() {
            return Ok(None);
        }
        let search = self.truncated();
        let search_line = !search.line.trim().is_empty();
        let search_route = !search.host.trim().is_empty() || !search.path.trim().is_empty();
        let request = RouteQuery::new(&search.host, &search.path);
        let request = request.with(&search.method, &search.client, search.headers.lines())?;
        let Some(now) = overview.now() else {
            return Ok(None);
        };
        let pod_findings = overview.pod_findings();
        Ok(overview.explain(|explained: Explainer<'_>| SearchResults {
            lines: search_line.then(|| explained.lines(&search.line)),
            route: search_route.then(|| explained.trace(&request, now, faults, &pod_findings)),
        }))
    }
}

/// Returns the faults in words, by backend and server.
fn describe_faults(faults: &FaultsByBackend) -> BTreeMap<&str, BTreeMap<&str, &str>> {
    let mut described = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (backend, faults) in faults {
        let servers = faults.servers.iter();
        let servers = servers.map(|(server, fault)| (server.as_str(), describe_fault(*fault)));
        described.insert(backend.as_str(), servers.collect());
    }
    described
}

fn asset(kind: &'static str, text: &'static str) -> Response {
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

fn nothing_rendered() -> Response {
    const TEXT: &str = "nothing has been rendered yet; try again when a configuration is active\n";
    (StatusCode::SERVICE_UNAVAILABLE, TEXT).into_response()
}

fn internal_error(error: &(dyn std::error::Error + 'static)) -> Response {
    tracing::error!(error, "failed to render the status page");
    (
        StatusCode::INTERNAL_SERVER_ERROR,
        format!("failed to render the status page: {error}\n"),
    )
        .into_response()
}

#[allow(clippy::cast_precision_loss, reason = "the size is displayed with one decimal place")]
fn bytes(size: u64) -> String {
    match size {
        0..1_000 => format!("{size} B"),
        1_000..1_000_000 => format!("{:.1} kB", size as f64 / 1e3),
        _ => format!("{:.1} MB", size as f64 / 1e6),
    }
}

/// Escapes a name, and lets the browser break its line after each separator.
fn breakable(name: &str) -> Value {
    Value::from_safe_string(
        name.split_inclusive(['_', '/'])
            .map(html_escape)
            .collect::<Vec<_>>()
            .join("<wbr>"),
    )
}

/// Formats a number in at most five characters.
fn count(number: f64) -> String {
    let units = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];
    let unit = units.into_iter().find(|(size, _)| number >= size * 10.0);
    unit.map_or_else(
        || format!("{number:.0}"),
        |(size, unit)| format!("{:.0}{unit}", number / size),
    )
}

/// Formats a rate, so that only zero reads as zero.
fn rate(per_second: f64) -> String {
    match per_second {
        ..=0.0 => "0".to_owned(),
        ..0.1 => "<0.1".to_owned(),
        ..100.0 => format!("{per_second:.1}"),
        _ => count(per_second),
    }
}

#[cfg(test)]
mod tests;
