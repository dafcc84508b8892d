//! Finds the objects that have no effect because their class does not exist. No controller reports on those.

use std::{collections::BTreeSet, sync::Arc};

use haptic_model::Rendered;
use haptic_pipeline::lookups::field;
use haptic_store::{Object, Snapshot};
use serde::Deserialize;

/// A kind whose objects name a class.
#[derive(Clone, Deserialize)]
pub(super) struct ClassReference {
    kind: String,
    /// The field of `spec` with the name of the class.
    field: String,
    class_kind: String,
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

pub(super) fn find(references: &[ClassReference], rendered: &Rendered, snapshot: &Snapshot) -> Vec<ClasslessObject> {
    let mut found = Vec::new();
    for reference in references {
        let classes = snapshot.objects_by_kind(&reference.class_kind);
        let classes: BTreeSet<_> = classes.map(|class| &*class.reference().name).collect();
        for object in snapshot.objects_by_kind(&reference.kind) {
            let name = field(object, &["spec", &reference.field]);
            let has_class = match name.as_str() {
                Some(name) => classes.contains(name),
                None => !classes.is_empty(),
            };
            if !has_class {
                let class = MissingClass {
                    kind: reference.class_kind.clone(),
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
