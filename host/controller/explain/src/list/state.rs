//! Derives the state of a route from what is true now. Totals of past requests have no part in it.

use std::collections::{BTreeMap, HashMap};

use haptic_model::{Finding, ObjectRef, Plan, ServerFault};
use haptic_pipeline::clock::Timestamp;
use serde::Serialize;

use super::{ListedRoute, ListedTarget, RouteList, classes::MissingClass};

/// Time before its expiry from which a certificate is marked, in seconds.
const EXPIRY_NOTICE: u64 = 14 * 24 * 3600;
/// Maximum number of servers that a cause names.
const MAX_NAMED_SERVERS: usize = 3;

/// The inputs of a route's state that change without a change of the route.
#[derive(Clone, Copy)]
pub struct CurrentFacts<'a> {
    pub plan: &'a Plan,
    pub now: Timestamp,
    /// Empty if no pod was read.
    pub faults: &'a FaultsByBackend,
    /// What the pods report about objects.
    pub pod_findings: &'a [Finding],
}

pub type FaultsByBackend = HashMap<String, BackendFaults>;

/// The servers of a backend that fail in any pod.
#[derive(Clone, Debug, Default, Serialize)]
pub struct BackendFaults {
    pub servers: BTreeMap<String, ServerFault>,
    /// Whether a pod has no other server left.
    pub is_total: bool,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteStatus {
    pub state: RouteState,
    /// The worst first.
    pub causes: Vec<Cause>,
    pub certificate_state: Option<CertificateState>,
}

/// The states, from the worst to the best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RouteState {
    /// Requests get 403, because the route's access control cannot be enforced.
    Closed,
    /// Some or all requests get an error.
    Failing,
    /// Some of its servers fail, or it lacks something that not every request needs.
    Degraded,
    /// The object names the host, but has no route for it.
    Skipped,
    /// An earlier route takes all of its requests.
    Shadowed,
    #[default]
    Active,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Cause {
    /// The state that this cause alone gives the route.
    pub state: RouteState,
    pub code: CauseCode,
    /// The object, backend or file that is at fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum CauseCode {
    AccessNotEnforced,
    MissingClass,
    MissingService,
    /// A Secret, a ConfigMap or a similar object does not exist.
    MissingObject,
    /// HAProxy responds with an error in place of a backend.
    InvalidBackend,
    NoEndpoints,
    NoHealthyServer,
    FailingServers,
    DependencyWithoutEndpoints,
    FailingDependency,
    /// HAProxy has refused the address or the certificate of a server outside the cluster.
    RefusedServer,
    ExpiredCertificate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CertificateState {
    Valid,
    Expiring,
    Expired,
}

// === impl RouteList ===

impl RouteList {
    /// Returns the state of a route, with its causes.
    pub fn status(&self, route: &ListedRoute, facts: CurrentFacts<'_>) -> RouteStatus {
        let expires = route.certificate.as_ref().and_then(|certificate| certificate.expires);
        let certificate_state = expires.map(|expires| CertificateState::new(expires, facts.now));

        let mut causes = Vec::new();
        match route.declared_state {
            RouteState::Shadowed => {}
            RouteState::Skipped => causes.extend(route.missing_class.as_ref().map(missing_class)),
            declared => {
                if declared == RouteState::Closed {
                    let message = "requests get 403, because access control cannot be enforced".to_owned();
                    causes.push(Cause::new(declared, CauseCode::AccessNotEnforced, message));
                }
                causes.extend(self.missing_objects(route));
                causes.extend(refused_servers(route, facts));
                causes.extend(
                    route
                        .targets
                        .iter()
                        .filter_map(|target| self.target_cause(target, facts)),
                );
                causes.extend(
                    route
                        .dependencies
                        .iter()
                        .filter_map(|target| self.dependency_cause(target, facts)),
                );
                if certificate_state == Some(CertificateState::Expired) {
                    causes.extend(expired_certificate(route));
                }
            }
        }
        causes.sort();
        causes.dedup();

        RouteStatus {
            state: causes.first().map_or(route.declared_state, |cause| cause.state),
            causes,
            certificate_state,
        }
    }

    /// Returns a cause for each missing object that the route's object refers to. A Service affects only the routes
    /// that have it as a target.
    fn missing_objects(&self, route: &ListedRoute) -> impl Iterator<Item = Cause> {
        let missing = self.findings(route).iter().filter_map(super::missing_object);
        missing.filter(|object| &*object.kind != "Service").map(|object| {
            let message = format!("{object} does not exist");
            Cause::new(RouteState::Degraded, CauseCode::MissingObject, message).about(object)
        })
    }

    fn target_cause(&self, target: &ListedTarget, facts: CurrentFacts<'_>) -> Option<Cause> {
        match target.weight {
            _ if target.is_bypassed => None,
            Some(0) if target.is_selectable => self.backend_cause(target, facts).map(|cause| Cause {
                state: RouteState::Degraded,
                ..cause
            }),
            Some(0) => None,
            _ => self.backend_cause(target, facts),
        }
    }

    /// Returns why the requests that reach a target fail.
    pub fn backend_cause(&self, target: &ListedTarget, facts: CurrentFacts<'_>) -> Option<Cause> {
        if let Some(status @ 500..) = target.status {
            let message = format!("requests get {status}, because a backend or a filter cannot be used");
            return Some(Cause::new(RouteState::Failing, CauseCode::InvalidBackend, message));
        }

        let backend = target.backend.as_deref()?;
        if lacks_endpoints(facts.plan, backend) {
            let subject = target.subject();
            let (code, problem) = match target.service_reference() {
                Some(service) if self.missing.contains(&service) => (CauseCode::MissingService, "does not exist"),
                _ => (CauseCode::NoEndpoints, "has no usable endpoint"),
            };
            return Some(Cause::new(RouteState::Failing, code, format!("{subject} {problem}")).about(&subject));
        }

        let faults = facts.faults.get(backend)?;
        let subject = target.subject();
        let servers = faults.describe();
        let cause = if faults.is_total {
            let message = format!("{subject} has no healthy server: {servers}");
            Cause::new(RouteState::Failing, CauseCode::NoHealthyServer, message)
        } else {
            let message = format!("{subject} has failing servers: {servers}");
            Cause::new(RouteState::Degraded, CauseCode::FailingServers, message)
        };
        Some(cause.about(&subject))
    }

    fn dependency_cause(&self, dependency: &ListedTarget, facts: CurrentFacts<'_>) -> Option<Cause> {
        let cause = self.target_cause(dependency, facts)?;
        let code = match cause.code {
            CauseCode::NoEndpoints | CauseCode::MissingService => CauseCode::DependencyWithoutEndpoints,
            _ => CauseCode::FailingDependency,
        };
        Some(Cause {
            code,
            message: format!("authentication is affected, because {}", cause.message),
            ..cause
        })
    }
}

fn refused_servers(route: &ListedRoute, facts: CurrentFacts<'_>) -> impl Iterator<Item = Cause> {
    let is_own_refusal = |finding: &&Finding| {
        matches!(finding.reason(), "PrivateDestination" | "UntrustedCertificate") && finding.object == route.object
    };
    let refusals = facts.pod_findings.iter().filter(is_own_refusal);
    refusals.map(|finding| Cause::new(RouteState::Failing, CauseCode::RefusedServer, finding.message.clone()))
}

fn lacks_endpoints(plan: &Plan, backend: &str) -> bool {
    // A backend that a template prints as text can have servers that the plan lacks.
    let Some(backend) = plan.backends.get(backend).filter(|backend| !backend.is_written()) else {
        return false;
    };
    backend
        .servers
        .iter()
        .all(|server| server.disabled || server.weight == 0)
}

fn missing_class(MissingClass { kind, name }: &MissingClass) -> Cause {
    let Some(name) = name else {
        return Cause::new(
            RouteState::Skipped,
            CauseCode::MissingClass,
            format!("no {kind} exists"),
        );
    };

    let class = ObjectRef::new(kind, "", name);
    let message = format!("{class} does not exist");
    Cause::new(RouteState::Skipped, CauseCode::MissingClass, message).about(&class)
}

fn expired_certificate(route: &ListedRoute) -> Option<Cause> {
    let certificate = route.certificate.as_ref()?;
    // A host without a certificate of its own may be meant only for plain HTTP.
    let state = if certificate.is_default {
        RouteState::Degraded
    } else {
        RouteState::Failing
    };
    let message = format!(
        "the certificate {} expired at {}",
        certificate.file, certificate.expires?
    );
    Some(Cause::new(state, CauseCode::ExpiredCertificate, message).about(&certificate.file))
}

// === impl Cause ===

impl Cause {
    /// Returns the cause for a backend that a template has written as text, and that has no server.
    pub fn from_empty_backend(name: &str) -> Self {
        let subject = format!("backend {name}");
        Self::new(
            RouteState::Failing,
            CauseCode::NoEndpoints,
            format!("{subject} has no server"),
        )
        .about(&subject)
    }

    fn new(state: RouteState, code: CauseCode, message: String) -> Self {
        Self {
            state,
            code,
            subject: None,
            message,
        }
    }

    fn about(self, subject: &impl ToString) -> Self {
        Self {
            subject: Some(subject.to_string()),
            ..self
        }
    }
}

// === impl BackendFaults ===

impl BackendFaults {
    fn describe(&self) -> String {
        let named = self.servers.iter().take(MAX_NAMED_SERVERS);
        let mut texts: Vec<_> = named
            .map(|(name, fault)| format!("{name} {}", describe_fault(*fault)))
            .collect();
        if self.servers.len() > MAX_NAMED_SERVERS {
            texts.push("and more".to_owned());
        }
        texts.join(", ")
    }
}

/// Returns the words that follow the name of a server.
pub fn describe_fault(fault: ServerFault) -> &'static str {
    match fault {
        ServerFault::Down => "fails its health check",
        ServerFault::Unreachable => "refuses or drops connections",
        ServerFault::Errors => "responds with 5xx",
    }
}

// === impl RouteState ===

impl RouteState {
    pub fn label(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Failing => "failing",
            Self::Degraded => "degraded",
            Self::Skipped => "skipped",
            Self::Shadowed => "shadowed",
            Self::Active => "active",
        }
    }
}

// === impl CertificateState ===

impl CertificateState {
    fn new(expires: Timestamp, now: Timestamp) -> Self {
        match expires.0.checked_sub(now.0) {
            None => Self::Expired,
            Some(..EXPIRY_NOTICE) => Self::Expiring,
            Some(_) => Self::Valid,
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Expiring => "expiring",
            Self::Expired => "expired",
        }
    }
}
