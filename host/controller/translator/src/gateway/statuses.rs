//! The statuses of Gateways, ListenerSets and their listeners.

use crate::translation::{Collection, Phase, Reason, Result, Translation};
use serde_json::{Value, json};

use crate::gateway::{
    claims::{Gateway, ListenerOwner, ListenerSet},
    conditions::{ACCEPTED, Conditions, PROGRAMMED, Problem, RESOLVED_REFS},
    listeners::{ATTACHED_SETS, ListenerReport, REPORTS, SOCKETS},
    objects::{ApiObject, GROUP, GatewayInput, ListenerMode},
    route::ATTACHED_ROUTES,
    services::GatewayAddresses,
};

/// Whether the templates emit [`BOUND_SOCKETS`], under the empty key.
const TRACKS_BINDS: Collection<(), bool> = Collection::new("_gateway-tracks-binds");

/// The set of the sockets that the snippet `_gateway-binds` has printed, by Gateway, port and mode or `sni`.
const BOUND_SOCKETS: Collection<(String, u64, String), bool> = Collection::new("_gateway-bound-sockets");

pub(crate) fn write_gateway_status(translation: &mut Translation, input: GatewayInput<ApiObject>) -> Result<()> {
    let metadata = input.item.metadata()?;
    let id = metadata.id();
    let reports = collect_reports(translation, &ListenerOwner::from_gateway(metadata))?;
    let sets = ATTACHED_SETS.count(translation, (&id,))?;
    let (Some(gateway), Some(reports)) = (Gateway::find(translation, &id)?, reports) else {
        return Ok(());
    };
    let serves = sets > 0 || reports.iter().any(|report| report.valid);
    let listeners = listener_statuses(translation, &reports, gateway.problem.as_ref())?;
    let addresses = match gateway.problem {
        None => GatewayAddresses::find(translation, &input.settings, &id, &gateway.addresses)?,
        Some(_) => GatewayAddresses::default(),
    };
    let mut conditions = accepted_conditions(translation, gateway.problem.as_ref(), &reports, serves);
    let unserved = Problem::new(Reason::Invalid, "the Gateway has no valid listener");
    let waiting = unbound_socket_problem(&reports).or(addresses.waiting);
    conditions.add(
        PROGRAMMED,
        Some(&if serves {
            waiting.clone().unwrap_or_else(pending)
        } else {
            unserved
        }),
    );
    if gateway.client_problem.is_some() {
        conditions.report(translation, RESOLVED_REFS, gateway.client_problem.as_ref(), "");
    } else {
        let names = names(&reports, |report| report.unresolved.is_some());
        let message = names.map(|names| format!("these listeners have unresolved references: {names}"));
        conditions.add(
            RESOLVED_REFS,
            message
                .map(|message| Problem(Reason::ListenersNotResolved, message))
                .as_ref(),
        );
    }
    if gateway.frontend_tls.has_insecure_fallback() {
        let problem = Problem::new(
            Reason::ConfigurationChanged,
            "clients without a valid certificate are accepted",
        );
        conditions.flag("InsecureFrontendValidationMode", Some(&problem));
    }
    let fields = json!({
        "conditions": conditions, "addresses": addresses.assigned, "listeners": listeners, "attachedListenerSets": sets,
    });
    translation.status(Phase::Rendered, fields);
    translation.status(Phase::Deployed, deployed_status(&reports, serves && waiting.is_none()));
    Ok(())
}

pub(crate) fn write_set_status(translation: &mut Translation, object: ApiObject) -> Result<()> {
    let metadata = object.metadata()?;
    let reports = collect_reports(translation, &ListenerOwner::from_set(metadata))?;
    let (Some(set), Some(reports)) = (ListenerSet::find(translation, metadata)?, reports) else {
        return Ok(());
    };
    let serves = reports.iter().any(|report| report.valid);
    let listeners = listener_statuses(translation, &reports, None)?;
    let mut conditions = accepted_conditions(translation, set.problem.as_ref(), &reports, serves);
    let unserved = set.problem.unwrap_or(Problem::new(
        Reason::ListenersNotValid,
        "the ListenerSet has no valid listener",
    ));
    let waiting = unbound_socket_problem(&reports);
    conditions.add(
        PROGRAMMED,
        Some(&if serves {
            waiting.clone().unwrap_or_else(pending)
        } else {
            unserved
        }),
    );
    translation.status(
        Phase::Rendered,
        json!({ "conditions": conditions, "listeners": listeners }),
    );
    translation.status(Phase::Deployed, deployed_status(&reports, serves && waiting.is_none()));
    Ok(())
}

fn collect_reports(translation: &mut Translation, owner: &ListenerOwner) -> Result<Option<Vec<ListenerReport>>> {
    let mut reports = REPORTS.first(translation, owner.key())?;
    if TRACKS_BINDS.first(translation, ())?.is_none() {
        return Ok(reports);
    }

    for report in reports.iter_mut().flatten() {
        if let Some((gateway, port, mode)) = &report.socket {
            report.is_unbound = !is_bound(translation, gateway, *port, *mode)?;
        }
    }
    Ok(reports)
}

/// Returns whether HAProxy has all sockets that a listener needs.
fn is_bound(translation: &mut Translation, gateway: &str, port: u64, mode: ListenerMode) -> Result<bool> {
    if mode != ListenerMode::Passthrough && !BOUND_SOCKETS.contains(translation, (gateway, port, mode.name())) {
        return Ok(false);
    }

    // If the port has TLS listeners, the frontend that routes by SNI name binds it.
    let modes = SOCKETS.keys(translation, (gateway, port))?;
    let by_sni = modes
        .iter()
        .any(|(.., mode)| matches!(mode, ListenerMode::Passthrough | ListenerMode::Terminate));
    Ok(!by_sni || BOUND_SOCKETS.contains(translation, (gateway, port, "sni")))
}

fn unbound_socket_problem(reports: &[ListenerReport]) -> Option<Problem> {
    let message = "HAProxy cannot open a port of the listeners; see the Events of the HAProxyTemplateConfig";
    reports
        .iter()
        .any(|report| report.is_unbound)
        .then(|| Problem::new(Reason::Invalid, message))
}

/// Returns the status of each listener. If the Gateway is rejected, their problems are not also reported as findings.
fn listener_statuses(
    translation: &mut Translation,
    reports: &[ListenerReport],
    rejection: Option<&Problem>,
) -> Result<Vec<Value>> {
    let mut statuses = Vec::new();
    for (index, report) in reports.iter().enumerate() {
        let field = format!("spec.listeners[{index}]");
        let ListenerReport {
            name,
            id,
            kinds,
            valid,
            conflict,
            rejected,
            unresolved,
            overlap,
            ..
        } = report;
        let mut conditions = Conditions::default();
        for (kind, problem) in [(ACCEPTED, rejected), (RESOLVED_REFS, unresolved)] {
            match rejection {
                None => conditions.report_at(
                    translation,
                    kind,
                    problem.as_ref(),
                    &format!("listener {name}: "),
                    Some(&field),
                ),
                Some(_) => conditions.add(kind, problem.as_ref()),
            }
        }
        let invalid = || {
            rejected
                .as_ref()
                .or(unresolved.as_ref())
                .map(|problem| Problem::new(Reason::Invalid, &problem.1))
        };
        let waiting = unbound_socket_problem(std::slice::from_ref(report)).unwrap_or_else(pending);
        conditions.add(
            PROGRAMMED,
            if *valid {
                Some(waiting)
            } else {
                conflict.clone().or_else(invalid)
            }
            .as_ref(),
        );
        match conflict {
            Some(_) => conditions.flag("Conflicted", conflict.as_ref()),
            None => conditions.push("Conflicted", "False", "NoConflicts".into(), ""),
        }
        conditions.flag("OverlappingTLSConfig", overlap.as_ref());
        let kinds: Vec<_> = kinds
            .iter()
            .map(|kind| json!({ "group": GROUP, "kind": kind }))
            .collect();
        let routes = ATTACHED_ROUTES.count(translation, (id,))?;
        statuses
            .push(json!({ "name": name, "supportedKinds": kinds, "conditions": conditions, "attachedRoutes": routes }));
    }
    Ok(statuses)
}

/// Starts the conditions with `Accepted`. It is true while some listeners are valid, and then names the others.
fn accepted_conditions(
    translation: &mut Translation,
    problem: Option<&Problem>,
    reports: &[ListenerReport],
    serves: bool,
) -> Conditions {
    let invalid = names(reports, |report| !report.valid);
    let partial = invalid.map(|names| {
        Problem(
            Reason::ListenersNotValid,
            format!("these listeners are not valid: {names}"),
        )
    });
    let mut conditions = Conditions::default();
    if serves && partial.is_some() {
        conditions.flag(ACCEPTED, partial.as_ref());
    } else {
        conditions.report(translation, ACCEPTED, problem.or(partial.as_ref()), "");
    }
    conditions
}

/// Returns the fields that change once HAProxy serves the listeners.
fn deployed_status(reports: &[ListenerReport], is_programmed: bool) -> Value {
    let mut programmed = Conditions::default();
    programmed.add(PROGRAMMED, None);
    let valid = reports.iter().filter(|report| report.valid && !report.is_unbound);
    let listeners: Vec<_> = valid
        .map(|report| json!({ "name": report.name, "conditions": programmed }))
        .collect();
    json!({ "conditions": if is_programmed { programmed } else { Conditions::default() }, "listeners": listeners })
}

fn names(reports: &[ListenerReport], is_listed: fn(&ListenerReport) -> bool) -> Option<String> {
    let names: Vec<_> = reports
        .iter()
        .filter(|report| is_listed(report))
        .map(|report| &*report.name)
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn pending() -> Problem {
    Problem::new(
        Reason::Pending,
        "waiting for the HAProxy pods to apply the configuration",
    )
}

/// Records that the frontends have run, so that a missing socket has failed to bind.
#[expect(clippy::unnecessary_wraps, reason = "every step returns a result")]
pub(crate) fn track_binds(translation: &mut Translation) -> Result<()> {
    TRACKS_BINDS.insert(translation, ());
    Ok(())
}
