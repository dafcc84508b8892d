//! Handles one admission request: parses it, queues the proposed change and builds the response.

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Path, Query, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::post,
};
use haptic_admission::AdmissionDecision;
use haptic_kubernetes::{Api, Objects};
use haptic_model::{Finding, FindingCode};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceConversion;
use serde::Deserialize;
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::{Instant, timeout},
};

use crate::cluster::webhook::{
    Reviewer,
    metrics::{RequestResult, ValidationResult, WebhookMetrics},
    queue::{AdmissionQueue, Effect, QUEUE_CAPACITY},
    registered::{ProposalError, Proposed},
    review::{AdmissionRequest, AdmissionResponse, Operation, Review},
    token::{Access, TokenCheck},
};

/// Maximum body size. It fits both the old and the new version of the largest object that an API server accepts.
const MAX_BODY_BYTES: usize = 7 << 20;
/// Maximum number of request bodies read concurrently. Other requests wait.
const MAX_CONCURRENT_READS: usize = 32;
/// The API server's timeout if the request does not specify one.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time reserved for sending the response before the API server times out.
const MARGIN: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Handler {
    queue: Arc<AdmissionQueue>,
    active_reviewer: watch::Receiver<Option<Arc<Reviewer>>>,
    metrics: WebhookMetrics,
    read_permits: Arc<Semaphore>,
}

#[derive(Deserialize)]
struct Parameters {
    /// The API server's timeout, such as `10s`.
    timeout: Option<String>,
}

/// The reason a request gets no decision.
#[derive(Debug, thiserror::Error)]
enum ReviewError {
    #[error(transparent)]
    Malformed(#[from] super::review::Malformed),
    #[error("the request body is unreadable or has more than {MAX_BODY_BYTES} bytes")]
    Body(#[source] axum::Error),
    #[error(transparent)]
    InvalidProposal(#[from] ProposalError),
    #[error(
        "admission is not enabled for {group}/{resource}; set enableValidationWebhook in its watchedResources \
         entry, or apply the output of `haptic webhook-configuration` for the current configuration"
    )]
    Unregistered { group: String, resource: String },
    #[error(
        "no configuration is active yet, so this write cannot be validated; check the conditions of the \
         HAProxyTemplateConfig and the controller's /healthz, then try again"
    )]
    NoActiveConfig,
    #[error(
        "the admission queue is full ({QUEUE_CAPACITY} writes); try again shortly, and give the controller more CPU \
         if this persists"
    )]
    QueueFull,
    #[error(
        "validation did not finish within {budget:?}; try again shortly, and give the controller more CPU if this \
         persists (haptic_admission_render_slot_wait_seconds shows how long writes wait)"
    )]
    TimedOut { budget: Duration },
    #[error("{finding}")]
    Undetermined { finding: Box<Finding> },
    #[error("validation did not complete; the controller's log has the cause")]
    Withheld,
}

// === impl Handler ===

impl Handler {
    pub(super) fn new(
        queue: Arc<AdmissionQueue>,
        active_reviewer: watch::Receiver<Option<Arc<Reviewer>>>,
        metrics: WebhookMetrics,
    ) -> Self {
        Self {
            queue,
            active_reviewer,
            metrics,
            read_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_READS)),
        }
    }

    pub(super) fn router(self, tokens: TokenCheck) -> Router {
        let router = Router::new()
            .route("/validate", post(validate))
            .route("/validate/{token}", post(validate));
        router.with_state((self, tokens))
    }

    async fn respond(&self, body: Body, budget: Duration, access: Access) -> Response {
        if access == Access::Nothing {
            return match self.read(body, budget).await {
                Ok((_permit, request)) => Json(AdmissionResponse::allowed(request.uid, &[])).into_response(),
                Err(error) => error.into_error_response().1,
            };
        }

        let started = Instant::now();
        let mut label = None;
        let (result, response) = match self.decide(body, budget, &mut label).await {
            Ok((uid, decision)) if access == Access::Decision => respond_without_findings(uid, &decision),
            Ok((uid, AdmissionDecision::Allowed { warnings })) => (
                RequestResult::Allowed,
                Json(AdmissionResponse::allowed(uid, &warnings)).into_response(),
            ),
            Ok((uid, AdmissionDecision::Denied { causes })) => (
                RequestResult::Denied,
                Json(AdmissionResponse::denied(uid, &causes)).into_response(),
            ),
            Ok((_, AdmissionDecision::Undetermined(finding))) => {
                let finding = Box::new(finding);
                ReviewError::Undetermined { finding }.into_error_response()
            }
            Err(error) => error.into_error_response(),
        };
        self.metrics
            .record_response(label.as_deref(), result, started.elapsed());
        response
    }

    /// Reads a request. The permit bounds the raw bodies in memory, and the queue bounds the parsed objects.
    async fn read(
        &self,
        body: Body,
        budget: Duration,
    ) -> Result<(Option<SemaphorePermit<'_>>, AdmissionRequest), ReviewError> {
        let read = timeout(budget, async {
            let permit = self.read_permits.acquire().await.ok();
            let body = to_bytes(body, MAX_BODY_BYTES).await;
            (permit, body)
        });
        let (permit, body) = read.await.map_err(|_| ReviewError::TimedOut { budget })?;
        Ok((permit, Review::parse(&body.map_err(ReviewError::Body)?)?))
    }

    /// Reviews a request. Sets `label` as soon as the kind is known.
    async fn decide(
        &self,
        body: Body,
        budget: Duration,
        label: &mut Option<String>,
    ) -> Result<(String, AdmissionDecision), ReviewError> {
        let started = Instant::now();
        let (permit, request) = self.read(body, budget).await?;
        let reviewer = self
            .active_reviewer
            .borrow()
            .clone()
            .ok_or(ReviewError::NoActiveConfig)?;
        let registered = reviewer.registered.label(&request);
        let gvk = registered.ok_or_else(|| ReviewError::Unregistered {
            group: request.resource.group.clone(),
            resource: request.resource.resource.clone(),
        })?;
        *label = Some(gvk.clone());
        if !request.sub_resource.is_empty() || request.operation == Operation::Connect {
            // No template depends on subresource writes or CONNECT.
            return Ok((request.uid, AdmissionDecision::Allowed { warnings: Vec::new() }));
        }
        let proposed = reviewer.registered.propose(&request)?;
        drop(permit);
        if request.operation == Operation::Delete && proposed.proposal.lenient.is_some() {
            return Ok((request.uid, AdmissionDecision::Allowed { warnings: Vec::new() }));
        }
        let effect = if request.dry_run {
            Effect::DryRun
        } else {
            Effect::Stored
        };
        let waiting = self
            .queue
            .enqueue(proposed.proposal.clone(), effect)
            .map_err(|_| ReviewError::QueueFull)?;
        let remaining = budget.saturating_sub(started.elapsed());
        let decision = match waiting.decision(remaining).await {
            Some(decision) => decision,
            None if self.active_reviewer.borrow().is_none() => return Err(ReviewError::NoActiveConfig),
            None => return Err(ReviewError::TimedOut { budget }),
        };
        let decision = allow_on_version_mismatch(decision, &proposed, &request, &reviewer.api).await;
        let result = match &decision {
            AdmissionDecision::Allowed { .. } => ValidationResult::Allowed,
            AdmissionDecision::Denied { .. } => ValidationResult::Denied,
            AdmissionDecision::Undetermined(_) => ValidationResult::Error,
        };
        self.metrics.record_validation(&gvk, result);
        log_decision(&request, &proposed, &decision);
        Ok((request.uid, decision))
    }
}

async fn validate(
    State((handler, tokens)): State<(Handler, TokenCheck)>,
    token: Option<Path<String>>,
    Query(parameters): Query<Parameters>,
    body: Body,
) -> Response {
    let started = Instant::now();
    let given = parameters.timeout.as_deref().and_then(seconds);
    let budget = given.unwrap_or(DEFAULT_TIMEOUT);
    let token = token.map(|Path(token)| token);
    let Some(access) = tokens.access(token.as_deref(), budget / 4).await else {
        return StatusCode::NOT_FOUND.into_response();
    };

    // Whole seconds keep the budget readable in errors, and the margin covers the rest.
    let waited = Duration::from_secs(started.elapsed().as_secs());
    handler
        .respond(body, budget.saturating_sub(waited + MARGIN.min(budget / 4)), access)
        .await
}

fn respond_without_findings(uid: String, decision: &AdmissionDecision) -> (RequestResult, Response) {
    match decision {
        AdmissionDecision::Allowed { .. } => (
            RequestResult::Allowed,
            Json(AdmissionResponse::allowed(uid, &[])).into_response(),
        ),
        AdmissionDecision::Denied { .. } => (
            RequestResult::Denied,
            Json(AdmissionResponse::denied_without_causes(uid)).into_response(),
        ),
        AdmissionDecision::Undetermined(_) => ReviewError::Withheld.into_error_response(),
    }
}

/// Downgrades a denial that may only be caused by a version mismatch.
///
/// An object in another API version is reviewed with its fields unconverted. That matches the API server only if the
/// CRD has `conversion: None`, so otherwise the write is allowed with a warning.
async fn allow_on_version_mismatch(
    decision: AdmissionDecision,
    proposed: &Proposed,
    request: &AdmissionRequest,
    api: &Api,
) -> AdmissionDecision {
    if !proposed.other_version
        || !matches!(decision, AdmissionDecision::Denied { .. })
        || has_no_conversion(request, api).await
    {
        return decision;
    }
    let message = format!(
        "not validated: the object uses version {}, but templates read another version whose fields may differ",
        request.kind.version
    );
    let warning = Finding::warning(FindingCode::ConfigInvalid, message)
        .about(Some(proposed.proposal.object.clone()))
        .hint("list only one version in the webhook's rules, with `matchPolicy: Equivalent`");
    AdmissionDecision::Allowed {
        warnings: vec![warning],
    }
}

/// The conversion settings of a CRD. Its schemas are large and not needed, so they are not decoded.
#[derive(Deserialize)]
struct CrdConversion {
    spec: CrdConversionSpec,
}

#[derive(Deserialize)]
struct CrdConversionSpec {
    conversion: Option<CustomResourceConversion>,
}

/// Returns whether the kind's CRD declares that its versions differ only in name.
async fn has_no_conversion(request: &AdmissionRequest, api: &Api) -> bool {
    let definitions = Objects::in_cluster(api, "apiextensions.k8s.io/v1", "customresourcedefinitions");
    let name = format!("{}.{}", request.resource.resource, request.resource.group);
    match timeout(MARGIN / 2, definitions.get(&name)).await {
        Ok(Ok(Some(definition))) => CrdConversion::deserialize(&definition).is_ok_and(|crd| {
            crd.spec
                .conversion
                .is_none_or(|conversion| conversion.strategy == "None")
        }),
        Ok(Ok(None) | Err(_)) | Err(_) => false,
    }
}

fn log_decision(request: &AdmissionRequest, proposed: &Proposed, decision: &AdmissionDecision) {
    let object = &proposed.proposal.object;
    let kind = &object.kind;
    let namespace = &object.namespace;
    let name = &object.name;
    let operation = request.operation;
    match decision {
        AdmissionDecision::Allowed { warnings } => {
            tracing::debug!(%kind, %namespace, %name, %operation, warnings = warnings.len(), "admission: allowed");
        }
        AdmissionDecision::Denied { causes } => {
            let causes = haptic_util::join(causes.iter(), "; ");
            tracing::info!(%kind, %namespace, %name, %operation, %causes, "admission: denied");
        }
        AdmissionDecision::Undetermined(finding) => {
            tracing::warn!(%kind, %namespace, %name, %operation, %finding, "admission: no decision");
        }
    }
}

// === impl ReviewError ===

impl ReviewError {
    /// Builds the error response. API servers show the body of a 500 to the client, but not that of a 503.
    fn into_error_response(self) -> (RequestResult, Response) {
        let (result, status) = match &self {
            Self::Malformed(_) | Self::Body(_) | Self::InvalidProposal(_) => {
                (RequestResult::Malformed, StatusCode::BAD_REQUEST)
            }
            Self::Unregistered { .. } => (RequestResult::Unregistered, StatusCode::INTERNAL_SERVER_ERROR),
            Self::NoActiveConfig
            | Self::QueueFull
            | Self::TimedOut { .. }
            | Self::Undetermined { .. }
            | Self::Withheld => (RequestResult::Error, StatusCode::INTERNAL_SERVER_ERROR),
        };
        tracing::warn!(%status, "admission: {self}");

        let body = super::review::avoid_forced_recreation(&format!("haptic: {self}\n"));
        (result, (status, body).into_response())
    }
}

/// Parses a duration in Go's format with minutes and seconds, such as `10s` or `1m30s`.
fn seconds(text: &str) -> Option<Duration> {
    if text.is_empty() {
        return None;
    }
    let (minutes, rest) = text
        .split_once('m')
        .map_or((Some(0), text), |(minutes, rest)| (minutes.parse().ok(), rest));
    let seconds: f64 = if rest.is_empty() {
        0.0
    } else {
        rest.strip_suffix('s')?.parse().ok()?
    };
    let minutes: u32 = minutes?;
    Duration::try_from_secs_f64(f64::from(minutes) * 60.0 + seconds).ok()
}

#[cfg(test)]
mod tests;
