//! `status`, `resource`, `keep_resources` and `installation`: the declarations that the controller writes to the cluster.

mod index;
mod json;
mod object;
mod status;

use std::sync::Arc;

use haptic_model::{Finding, ObjectKey, ObjectRef, StatusLayer, StatusPhase, StatusSubject};
use minijinja::{Environment, Value, value::Kwargs};
use serde_json::json;

use crate::{Installation, WriteAccess};
pub(crate) use index::{DeclarationIndex, LostMapParts};

/// The declarations of one unit, or of the templates outside of units.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Declared {
    statuses: Vec<StatusClaim>,
    objects: Vec<ObjectClaim>,
    /// The keys of the units whose earlier objects must not be pruned.
    kept: Vec<Arc<str>>,
    /// Whether the unit's object is served, even without a line of its own.
    pub(crate) is_accepted: bool,
    /// The reason, if the unit is skipped.
    failure: Option<Box<Finding>>,
}

/// The lengths of the lists in [`Declared`].
pub(crate) struct Checkpoint {
    statuses: usize,
    objects: usize,
    kept: usize,
}

#[derive(Clone, Debug, PartialEq)]
struct StatusClaim {
    key: ObjectKey,
    subject: StatusSubject,
    layer: StatusLayer,
    /// Whether the layer, whose phase is `Failed`, applies only while other joined entries of the unit remain.
    is_partial: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct ObjectClaim {
    key: ObjectKey,
    object: ObjectRef,
    manifest: Arc<serde_json::Value>,
}

/// Adds the functions and the variable.
pub(crate) fn register(env: &mut Environment<'static>, access: &Arc<WriteAccess>) {
    let status_access = Arc::clone(access);
    env.add_function("status", move |object: Value, fields: Value, kwargs: Kwargs| {
        status::status(&status_access, &object, &fields, &kwargs)
    });
    let resource_access = Arc::clone(access);
    env.add_function("resource", move |manifest: Value| {
        object::resource(&resource_access, &manifest)
    });
    env.add_function("keep_resources", object::keep_resources);

    let Installation {
        namespace,
        standalone,
        ingress_status,
    } = &access.installation;
    let value = json!({ "namespace": &**namespace, "standalone": standalone, "ingress_status": ingress_status });
    env.add_global("installation", Value::from(minijinja::value::Serde(&value)));
}

// === impl Declared ===

impl Declared {
    pub(crate) fn append(&mut self, other: &Self) {
        self.statuses.extend_from_slice(&other.statuses);
        self.objects.extend_from_slice(&other.objects);
        self.kept.extend_from_slice(&other.kept);
        self.is_accepted |= other.is_accepted;
    }

    pub(crate) fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            statuses: self.statuses.len(),
            objects: self.objects.len(),
            kept: self.kept.len(),
        }
    }

    pub(crate) fn roll_back(&mut self, checkpoint: &Checkpoint) {
        self.statuses.truncate(checkpoint.statuses);
        self.objects.truncate(checkpoint.objects);
        self.kept.truncate(checkpoint.kept);
    }

    /// Returns the declarations for a unit's output, or `None` if there are none, as for most units.
    pub(crate) fn shared(self) -> Option<Arc<Self>> {
        (self != Self::default()).then(|| Arc::new(self))
    }

    /// Returns what remains of a unit's declarations when it is skipped: the statuses for the phase `failed`, and the
    /// calls of `keep_resources`.
    pub(crate) fn for_skipped_unit(declared: Option<&Self>, finding: &Finding) -> Arc<Self> {
        let statuses = declared.iter().flat_map(|declared| &declared.statuses);
        Arc::new(Self {
            statuses: statuses
                .filter(|claim| claim.layer.phase == StatusPhase::Failed)
                .cloned()
                .collect(),
            objects: Vec::new(),
            kept: declared.map_or_default(|declared| declared.kept.clone()),
            is_accepted: false,
            failure: Some(Box::new(finding.clone())),
        })
    }

    /// Returns the declarations of a skipped unit, with the objects of the earlier version that stays active.
    pub(crate) fn with_objects_from(&self, kept: Option<&Self>) -> Arc<Self> {
        Arc::new(Self {
            objects: kept.map_or_default(|kept| kept.objects.clone()),
            is_accepted: kept.is_some_and(|kept| kept.is_accepted),
            ..self.clone()
        })
    }
}
