//! Finds the objects that have no effect because their class does not exist. No controller reports on those.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::Rendered;
use haptic_pipeline::lookups::field;
use haptic_store::{Object, Snapshot};

const CLASS_REFERENCES: [ClassReference; 2] = [
    ClassReference {
        kind: "Ingress",
        field: "ingressClassName",
        class_kind: "IngressClass",
    },
    ClassReference {
        kind: "Gateway",
        field: "gatewayClassName",
        class_kind: "GatewayClass",
    },
];

/// A kind whose objects name a class.
struct ClassReference {
    kind: &'static str,
    /// The field of `spec` with the name of the class.
    field: &'static str,
    class_kind: &'static str,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct MissingClass {
    pub(super) kind: String,
    /// `None` if the object names no class, and none exists.
    pub(super) name: Option<String>,
}

pub(super) struct ClasslessObject {
    pub(super) object: Arc<Object>,
    pub(super) class: MissingClass,
}

pub(super) fn find(rendered: &Rendered, snapshot: &Snapshot) -> Vec<ClasslessObject> {
    let mut found = Vec::new();
    for reference in CLASS_REFERENCES {
        let classes = snapshot.objects_by_kind(reference.class_kind);
        let classes: BTreeSet<_> = classes.map(|class| &*class.reference().name).collect();
        for object in snapshot.objects_by_kind(reference.kind) {
            let name = field(object, &["spec", reference.field]);
            let has_class = match name.as_str() {
                Some(name) => classes.contains(name),
                None => !classes.is_empty(),
            };
            if !has_class {
                let class = MissingClass {
                    kind: reference.class_kind.to_owned(),
                    name: name.as_str().map(str::to_owned),
                };
                let object = object.clone();
                found.push(ClasslessObject { object, class });
            }
        }
    }

    // An operator's own templates may serve an object without its class. One with findings is listed for those.
    if !found.is_empty()
        && let Some(owners) = &rendered.owners
    {
        let mut served = owners.objects_with_output();
        served.extend(rendered.findings.iter().filter_map(|finding| finding.object.as_ref()));
        found.retain(|classless| !served.contains(classless.object.reference()));
    }
    found
}

impl PartialEq for ClasslessObject {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.object, &other.object)
    }
}
