//! The HTTP handlers of API version 1, shared by all listeners.

use std::time::Duration;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, FromRequest, Path, Query, Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post, put},
};
use haptic_agent_api::{
    ApplyBody, ErrorBody, MAX_BODY_BYTES, MAX_IMAGE_BYTES, MAX_KEY_EXCHANGE_BYTES, MAX_MODULE_BYTES,
    MAX_TRAFFIC_BACKENDS,
};
use haptic_model::{Digest, PlanId};
use haptic_util::ErrorChain;
use serde::Deserialize;
use tokio::time::timeout;

use crate::{
    Agent, AgentError, ApplyRejection, MAX_PLAN_BYTES, PlanStored, Readiness, serve::healthz, traffic::TrafficError,
};

/// Timeout for reading a request body.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);

/// A request body that was read completely within the timeout.
struct CompleteBody(Bytes);

#[derive(Debug, Deserialize)]
struct StateQuery {
    plan: Option<u8>,
    verify: Option<u8>,
}

#[derive(Debug, Deserialize)]
struct PlanQuery {
    plan_id: PlanId,
}

// === impl Agent ===

impl Agent {
    pub fn router(&self) -> Router {
        Router::new()
            .route("/v1/state", get(state))
            .route("/v1/serving", get(serving))
            .route("/v1/apply", post(apply).layer(DefaultBodyLimit::max(MAX_BODY_BYTES)))
            .route("/v1/plan", put(put_plan).layer(DefaultBodyLimit::max(MAX_PLAN_BYTES)))
            .route(
                "/v1/modules/{digest}",
                put(put_module).layer(DefaultBodyLimit::max(MAX_MODULE_BYTES)),
            )
            .route(
                "/v1/modules/{digest}/image",
                put(put_image).layer(DefaultBodyLimit::max(MAX_IMAGE_BYTES)),
            )
            .route(
                "/v1/keys",
                post(exchange_keys).layer(DefaultBodyLimit::max(MAX_KEY_EXCHANGE_BYTES)),
            )
            .route(
                "/v1/checks",
                get(|State(agent): State<Self>| async move { Json(agent.check_totals()) }),
            )
            .route("/v1/backends", post(backends))
            .route("/healthz", get(healthz))
            .route("/readyz", get(readyz))
            .with_state(self.clone())
    }
}

// === impl CompleteBody ===

impl<S: Send + Sync> FromRequest<S> for CompleteBody {
    type Rejection = Response;

    async fn from_request(request: Request, state: &S) -> Result<Self, Response> {
        match timeout(BODY_TIMEOUT, Bytes::from_request(request, state)).await {
            Ok(read) => read.map(Self).map_err(IntoResponse::into_response),
            Err(_) => {
                let error = format!("timed out after {BODY_TIMEOUT:?} reading the request body; nothing was written");
                Err(failure(StatusCode::REQUEST_TIMEOUT, error))
            }
        }
    }
}

async fn state(State(agent): State<Agent>, Query(query): Query<StateQuery>) -> Response {
    match agent.state(query.plan != Some(0), query.verify == Some(1)).await {
        Ok(state) => Json(state).into_response(),
        Err(error) => unavailable(&error),
    }
}

async fn serving(State(agent): State<Agent>) -> Response {
    match agent.serving().await {
        Ok(serving) => Json(serving).into_response(),
        Err(error) => unavailable(&error),
    }
}

async fn apply(State(agent): State<Agent>, CompleteBody(body): CompleteBody) -> Response {
    let body = match ApplyBody::decode(body) {
        Ok(body) => body,
        Err(error) => return failure(StatusCode::BAD_REQUEST, error.to_string()),
    };
    match agent.apply(body).await {
        Ok(result) => Json(result).into_response(),
        Err(ApplyRejection::Conflict(conflict)) => (StatusCode::CONFLICT, Json(conflict)).into_response(),
        Err(ApplyRejection::Invalid(error)) => failure(StatusCode::BAD_REQUEST, error),
        Err(ApplyRejection::Unavailable(error)) => failure(StatusCode::SERVICE_UNAVAILABLE, error),
    }
}

async fn put_plan(
    State(agent): State<Agent>,
    Query(query): Query<PlanQuery>,
    CompleteBody(document): CompleteBody,
) -> Response {
    if serde_json::from_slice::<serde::de::IgnoredAny>(&document).is_err() {
        return failure(
            StatusCode::BAD_REQUEST,
            "the plan document is not valid JSON".to_owned(),
        );
    }
    match agent.put_plan(query.plan_id, document).await {
        Ok(PlanStored::Stored) => StatusCode::NO_CONTENT.into_response(),
        Ok(PlanStored::Superseded(applied)) => {
            let applied = applied.map_or_else(|| "an unknown plan".to_owned(), |plan| format!("plan {plan}"));
            failure(
                StatusCode::CONFLICT,
                format!("{applied} has been applied in the meantime; fetch the state again"),
            )
        }
        Err(error) => unavailable(&error),
    }
}

async fn put_module(
    State(agent): State<Agent>,
    Path(digest): Path<Digest>,
    CompleteBody(module): CompleteBody,
) -> Response {
    match agent.put_module(digest, module).await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error @ AgentError::ModuleDigest(_)) => failure(StatusCode::BAD_REQUEST, error.to_string()),
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, ErrorChain(&error).to_string()),
    }
}

async fn put_image(
    State(agent): State<Agent>,
    Path(digest): Path<Digest>,
    CompleteBody(image): CompleteBody,
) -> Response {
    match agent.put_module_image(digest, image).await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, ErrorChain(&error).to_string()),
    }
}

async fn exchange_keys(State(agent): State<Agent>, CompleteBody(body): CompleteBody) -> Response {
    match serde_json::from_slice(&body) {
        Ok(request) => Json(agent.keys.exchange(request)).into_response(),
        Err(error) => failure(
            StatusCode::BAD_REQUEST,
            format!("the body is not a valid exchange of keys: {error}"),
        ),
    }
}

/// Bypasses the engine's queue, so that it neither waits for an apply nor delays one.
async fn backends(State(agent): State<Agent>, CompleteBody(body): CompleteBody) -> Response {
    let names = serde_json::from_slice::<Vec<String>>(&body)
        .ok()
        .filter(|names| names.len() <= MAX_TRAFFIC_BACKENDS);
    let Some(names) = names else {
        let error = format!("the body must be a JSON list of at most {MAX_TRAFFIC_BACKENDS} backend names");
        return failure(StatusCode::BAD_REQUEST, error);
    };
    let Some(worker) = agent.serving.borrow().worker else {
        return failure(StatusCode::SERVICE_UNAVAILABLE, "HAProxy is not running".to_owned());
    };
    match agent.traffic.read(worker.pid, names).await {
        Ok(figures) => Json(figures).into_response(),
        Err(error @ TrafficError::WorkerUnresponsive) => failure(StatusCode::GATEWAY_TIMEOUT, error.to_string()),
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, ErrorChain(&error).to_string()),
    }
}

async fn readyz(State(agent): State<Agent>) -> Readiness {
    agent.readiness()
}

fn unavailable(error: &AgentError) -> Response {
    failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

fn failure(status: StatusCode, error: String) -> Response {
    (status, Json(ErrorBody { error })).into_response()
}
