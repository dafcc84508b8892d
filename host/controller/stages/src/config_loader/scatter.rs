//! The requesting side of the scatter-gather: publishes one request and collects the validators' responses.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode};
use haptic_pipeline::load_gate::{ConfigValidationRequest, ConfigValidator, ValidatedConfig};
use tokio::time::{Instant, timeout_at};

use crate::{
    bus::EventBus,
    config_loader::Rejection,
    events::{Event, EventKind},
};

/// The timeout for each validator. validationTests gets an additional `renderGate.timeout` per test.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);

/// A bus scope that unsubscribes on drop, including when the request is cancelled.
struct RequestScope(Arc<EventBus>);

/// Sends the request to all validators and waits for their responses.
///
/// # Errors
/// Returns the findings of all validators, plus one for each validator that timed out.
pub(super) async fn scatter(
    request: &Arc<ConfigValidationRequest>,
    bus: &EventBus,
) -> Result<ValidatedConfig, Rejection> {
    let scope = RequestScope(bus.scope());
    let mut responses = scope.0.subscribe("LoadGate", &[EventKind::ConfigValidationResponse]);
    let request_id = bus.correlate();
    let started = Instant::now();
    bus.publish(Event::ConfigValidationRequest {
        correlation: request_id,
        request: request.clone(),
    });

    let mut results: BTreeMap<ConfigValidator, Vec<Finding>> = BTreeMap::new();
    let mut incomplete = false;
    while !incomplete {
        let pending: Vec<_> = ConfigValidator::ALL
            .into_iter()
            .filter(|validator| !results.contains_key(validator))
            .collect();
        let Some(limit) = pending.iter().map(|validator| timeout(request, *validator)).min() else {
            break;
        };
        match timeout_at(started + limit, responses.next()).await {
            Ok(Some(Event::ConfigValidationResponse {
                correlation,
                validator,
                findings,
            })) if correlation == request_id => {
                results.insert(validator, findings.to_vec());
            }
            Ok(Some(_)) => {}
            Ok(None) => {
                results.extend(
                    pending
                        .into_iter()
                        .map(|validator| (validator, vec![validator.stopped()])),
                );
                incomplete = true;
            }
            Err(_) => {
                let late = pending
                    .into_iter()
                    .filter(|validator| timeout(request, *validator) == limit);
                results.extend(late.map(|validator| (validator, vec![timed_out(request, validator)])));
                incomplete = true;
            }
        }
    }
    if incomplete {
        request.cancel();
    }
    let findings: Vec<_> = results.into_values().flatten().collect();
    match request.vetted() {
        Some(vetted) if findings.is_empty() => Ok(vetted),
        _ => Err(Rejection {
            findings: request.candidate.sources.all_in_manifests(findings),
            may_pass_later: incomplete,
        }),
    }
}

fn timeout(request: &ConfigValidationRequest, validator: ConfigValidator) -> Duration {
    let tests = if validator == ConfigValidator::ValidationTests {
        request.candidate.tests.len()
    } else {
        0
    };
    let checks = request
        .candidate
        .settings
        .check_budget
        .time
        .saturating_mul(u32::try_from(tests).unwrap_or(u32::MAX));
    RESPONSE_TIMEOUT + checks.min(Duration::from_hours(1))
}

fn timed_out(request: &ConfigValidationRequest, validator: ConfigValidator) -> Finding {
    let config = &request.candidate.name;
    let name = validator.name();
    let seconds = timeout(request, validator).as_secs();
    let hint = match validator {
        ConfigValidator::ValidationTests => "find the slow test with `haptic validate`, or raise renderGate.timeout",
        _ => "check that the controller has enough CPU, and run `haptic validate` on the configuration",
    };
    let message = format!("{config}: the validator {name} did not respond within {seconds} s");
    Finding::error(FindingCode::ConfigInvalid, message).hint(hint)
}
impl Drop for RequestScope {
    fn drop(&mut self) {
        self.0.close();
    }
}
