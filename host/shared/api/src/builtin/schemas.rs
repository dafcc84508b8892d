//! The OpenAPI schemas of the built-in kinds, each generated on first use.

use std::sync::{LazyLock, OnceLock};

use k8s_openapi::{
    Resource,
    api::{apps, autoscaling, batch, coordination, core, discovery, networking, policy, rbac},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value};

use crate::validator::Type;

/// The Kubernetes version of the schemas, selected by a feature of `k8s-openapi`.
pub(super) const VERSION: &str = k8s_openapi::k8s_if_1_33!("1.33");

/// The schema of one kind and the definitions that it refers to.
pub(crate) struct Schemas {
    root: Value,
    definitions: Map<String, Value>,
}

struct Kind {
    api_version: &'static str,
    name: &'static str,
    generate: fn() -> Schemas,
    schemas: OnceLock<Schemas>,
}

static KINDS: [Kind; 27] = [
    Kind::from_type::<apps::v1::DaemonSet>(),
    Kind::from_type::<apps::v1::Deployment>(),
    Kind::from_type::<apps::v1::ReplicaSet>(),
    Kind::from_type::<apps::v1::StatefulSet>(),
    Kind::from_type::<autoscaling::v2::HorizontalPodAutoscaler>(),
    Kind::from_type::<batch::v1::CronJob>(),
    Kind::from_type::<batch::v1::Job>(),
    Kind::from_type::<coordination::v1::Lease>(),
    Kind::from_type::<core::v1::ConfigMap>(),
    Kind::from_type::<core::v1::Endpoints>(),
    Kind::from_type::<core::v1::Namespace>(),
    Kind::from_type::<core::v1::Node>(),
    Kind::from_type::<core::v1::PersistentVolume>(),
    Kind::from_type::<core::v1::PersistentVolumeClaim>(),
    Kind::from_type::<core::v1::Pod>(),
    Kind::from_type::<core::v1::Secret>(),
    Kind::from_type::<core::v1::Service>(),
    Kind::from_type::<core::v1::ServiceAccount>(),
    Kind::from_type::<discovery::v1::EndpointSlice>(),
    Kind::from_type::<networking::v1::Ingress>(),
    Kind::from_type::<networking::v1::IngressClass>(),
    Kind::from_type::<networking::v1::NetworkPolicy>(),
    Kind::from_type::<policy::v1::PodDisruptionBudget>(),
    Kind::from_type::<rbac::v1::ClusterRole>(),
    Kind::from_type::<rbac::v1::ClusterRoleBinding>(),
    Kind::from_type::<rbac::v1::Role>(),
    Kind::from_type::<rbac::v1::RoleBinding>(),
];

pub(super) fn for_kind(api_version: &str, name: &str) -> Option<&'static Schemas> {
    let kind = KINDS
        .iter()
        .find(|kind| kind.name == name && kind.api_version == api_version)?;
    Some(kind.schemas.get_or_init(kind.generate))
}

pub(super) fn for_metadata() -> &'static Schemas {
    static METADATA: LazyLock<Schemas> = LazyLock::new(Schemas::generate::<ObjectMeta>);
    &METADATA
}

/// Returns the kind of this API version that differs from `name` by case or by at most two characters.
pub(super) fn misspelt_kind(api_version: &str, name: &str) -> Option<&'static str> {
    let name = name.to_lowercase();
    let kinds = KINDS.iter().filter(|kind| kind.api_version == api_version);
    let distances = kinds.map(|kind| (strsim::damerau_levenshtein(&name, &kind.name.to_lowercase()), kind.name));
    distances
        .min()
        .filter(|(distance, _)| *distance <= 2)
        .map(|(_, name)| name)
}

// === impl Kind ===

impl Kind {
    const fn from_type<T: Resource + JsonSchema>() -> Self {
        Self {
            api_version: T::API_VERSION,
            name: T::KIND,
            generate: Schemas::generate::<T>,
            schemas: OnceLock::new(),
        }
    }
}

// === impl Schemas ===

impl Schemas {
    fn generate<T: JsonSchema>() -> Self {
        let mut generator = SchemaGenerator::default();
        let root = generator.subschema_for::<T>().to_value();
        Self {
            root,
            definitions: generator.take_definitions(false),
        }
    }

    pub(super) fn root(&self) -> Type<'_> {
        self.resolve(&self.root)
    }

    pub(crate) fn resolve<'a>(&'a self, schema: &'a Value) -> Type<'a> {
        let Some(reference) = schema["$ref"].as_str() else {
            return Type::inline(schema);
        };
        let last = |separator| reference.rsplit(separator).next().unwrap_or(reference);
        Type {
            name: last('.'),
            schema: self.definitions.get(last('/')).unwrap_or(schema),
            allowed: &[],
        }
    }
}
