//! Reports the Ingresses that the library `ingress` skips because of their class.
//!
//! They may belong to another controller, so they must get no status and no Event. That is why this is not a finding of
//! a render: the offline commands add a warning, and a running controller writes to its log.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, ObjectRef, Rendered};
use haptic_render::Renderer;
use haptic_store::{Object, Snapshot};
use haptic_util::truncate;

/// The library's names for its watched resources.
const INGRESSES: &str = "ingresses";
const CLASSES: &str = "ingressclasses";
/// The maximum number of names in a summary.
const MAX_LISTED: usize = 5;
/// The maximum number of classes whose verdict is remembered.
const MAX_VERDICTS: usize = 1024;
/// The length of the longest valid class name.
const MAX_NAME_BYTES: usize = 253;

/// The class that an Ingress names, if any.
type ClassName = Option<String>;

/// The IngressClasses of a snapshot.
#[derive(Default, PartialEq)]
struct IngressClasses {
    /// The setting `ingress_controller`.
    own: String,
    /// The controller of each class.
    controllers: BTreeMap<String, String>,
    has_own_default: bool,
}

/// Finds the Ingresses that have become ignored since its last call.
#[derive(Default)]
pub struct IgnoredIngressTracker {
    snapshot: Snapshot,
    classes: Option<IngressClasses>,
    /// Whether the templates serve a class that is not haptic's, as an override of `ingress-classes` may.
    served_anyway: BTreeMap<ClassName, bool>,
}

/// The ignored Ingresses of one class.
pub struct IgnoredIngresses {
    pub objects: Vec<ObjectRef>,
    reason: String,
    hint: String,
}

/// Returns a warning for each ignored Ingress.
pub fn findings(renderer: &Renderer, snapshot: &Snapshot, rendered: &Rendered) -> Vec<Finding> {
    let ignored = IgnoredIngressTracker::default().update(renderer, snapshot, rendered);
    let each = |class: &IgnoredIngresses| {
        let finding = class.finding(format!("it is ignored: {}", class.reason));
        class
            .objects
            .iter()
            .map(|object| finding.clone().about(Some(object.clone())))
            .collect::<Vec<_>>()
    };
    ignored.iter().flat_map(each).collect()
}

/// Returns one warning for each class with ignored Ingresses, for the objects of a whole cluster.
pub fn summaries(renderer: &Renderer, snapshot: &Snapshot, rendered: &Rendered) -> Vec<Finding> {
    IgnoredIngressTracker::default()
        .update(renderer, snapshot, rendered)
        .iter()
        .map(IgnoredIngresses::summary)
        .collect()
}

fn ingress_class(ingress: &Object) -> ClassName {
    let annotation = || text(ingress, &["metadata", "annotations", "kubernetes.io/ingress.class"]);
    text(ingress, &["spec", "ingressClassName"]).or_else(annotation)
}

fn text(object: &Object, path: &[&str]) -> Option<String> {
    object
        .at(path)?
        .as_str()
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

fn quoted(name: &str) -> String {
    format!("`{}`", truncate(name, MAX_NAME_BYTES).escape_debug())
}

/// Returns the objects for which the templates have declared or reported anything.
fn rendered_objects(rendered: &Rendered) -> BTreeSet<&ObjectRef> {
    let mut objects = rendered
        .owners
        .as_ref()
        .map_or_default(|owners| owners.objects_with_output());
    objects.extend(rendered.findings.iter().filter_map(|finding| finding.object.as_ref()));
    objects
}

// === impl IgnoredIngressTracker ===

impl IgnoredIngressTracker {
    /// Visits only the changed Ingresses, unless the IngressClasses have changed or a class appears for the first time.
    pub fn update(&mut self, renderer: &Renderer, snapshot: &Snapshot, rendered: &Rendered) -> Vec<IgnoredIngresses> {
        let earlier = std::mem::replace(&mut self.snapshot, snapshot.clone());
        let before = std::mem::replace(&mut self.classes, IngressClasses::read(renderer, snapshot));
        let Some(classes) = &self.classes else {
            return Vec::new();
        };
        let is_same = before.as_ref() == Some(classes);
        if !is_same || self.served_anyway.len() > MAX_VERDICTS {
            self.served_anyway.clear();
        }
        let unserved =
            |classes: &IngressClasses, ours: &Snapshot, theirs: &Snapshot| -> BTreeSet<(ClassName, ObjectRef)> {
                let objects: Vec<Arc<Object>> = if is_same {
                    ours.changed_objects(theirs, INGRESSES)
                } else {
                    ours.objects_by_resource(INGRESSES).cloned().collect()
                };
                let complete = objects.iter().filter(|object| !object.is_partial());
                let classified = complete.map(|object| (ingress_class(object), object.reference().clone()));
                classified
                    .filter(|(class, _)| !classes.serves(class.as_deref()))
                    .collect()
            };
        let known = before.map_or_default(|before| unserved(&before, &earlier, snapshot));
        let mut by_class = BTreeMap::<ClassName, Vec<ObjectRef>>::new();
        for (class, object) in unserved(classes, snapshot, &earlier).difference(&known) {
            by_class.entry(class.clone()).or_default().push(object.clone());
        }
        let served = LazyCell::new(|| rendered_objects(rendered));
        by_class.retain(|class, objects| {
            !*self
                .served_anyway
                .entry(class.clone())
                .or_insert_with(|| objects.iter().any(|candidate| served.contains(candidate)))
        });
        by_class
            .into_iter()
            .map(|(class, objects)| classes.explain(class.as_deref(), objects))
            .collect()
    }
}

// === impl IngressClasses ===

impl IngressClasses {
    /// Returns `None` if the configuration does not use the library.
    fn read(renderer: &Renderer, snapshot: &Snapshot) -> Option<Self> {
        let mut classes = Self {
            own: renderer.text_setting("ingress_controller")?,
            ..Self::default()
        };
        for class in snapshot.objects_by_resource(CLASSES) {
            if class.is_partial() {
                return None;
            }
            let controller = text(class, &["spec", "controller"]).unwrap_or_default();
            let default = text(
                class,
                &["metadata", "annotations", "ingressclass.kubernetes.io/is-default-class"],
            );
            classes.has_own_default |= controller == classes.own && default.as_deref() == Some("true");
            classes
                .controllers
                .insert(class.reference().name.to_string(), controller);
        }
        Some(classes)
    }

    fn serves(&self, class: Option<&str>) -> bool {
        class.map_or(self.has_own_default, |class| {
            self.controllers.get(class) == Some(&self.own)
        })
    }

    fn explain(&self, class: Option<&str>, objects: Vec<ObjectRef>) -> IgnoredIngresses {
        let reason = match class.map(|class| (quoted(class), self.controllers.get(class))) {
            Some((class, Some(controller))) => {
                format!("the class {class} belongs to the controller {}", quoted(controller))
            }
            Some((class, None)) => format!("the class {class} has no IngressClass"),
            None => "no class is set, and no IngressClass of this controller is the default".to_owned(),
        };
        let hint = match self.controllers.iter().find(|(_, controller)| **controller == self.own) {
            Some((own, _)) => format!("if haptic should serve it, set `spec.ingressClassName: {own}`"),
            None => format!(
                "add an IngressClass with `spec.controller: {}`, and name it in spec.ingressClassName",
                self.own
            ),
        };
        IgnoredIngresses { objects, reason, hint }
    }
}

// === impl IgnoredIngresses ===

impl IgnoredIngresses {
    /// Returns one warning for the whole class.
    pub fn summary(&self) -> Finding {
        let listed = haptic_util::join(self.objects.iter().take(MAX_LISTED), ", ");
        let more = match self.objects.len().saturating_sub(MAX_LISTED) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        self.finding(format!("ignoring {listed}{more}: {}", self.reason))
    }

    fn finding(&self, message: String) -> Finding {
        let finding = Finding::warning(FindingCode::UnresolvedReference, message).hint(&self.hint);
        Finding {
            reason: Some("IgnoredClass".into()),
            ..finding
        }
    }
}
