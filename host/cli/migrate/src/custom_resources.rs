//! Lists the Gateway API objects of a cluster, and the policies and extensions of any implementation.

use std::{collections::BTreeSet, sync::Arc};

use haptic_command::gateway_api::{self, GROUP};
use haptic_kubernetes::{Api, ApiError, ListContent, Objects};
use haptic_store::RawObject;
use haptic_util::json::{items, text};
use serde_json::Value;

use super::{
    extensions::{ExtensionFilter, MIDDLEWARE},
    objects::object,
};

#[derive(Default)]
pub(crate) struct CustomResources {
    pub(crate) objects: Vec<Arc<RawObject>>,
    /// The resources that could not be listed, such as those that the user may not read.
    pub(crate) unread: Vec<String>,
}

const DEFINITIONS: &str = "customresourcedefinitions";
const POLICY_LABEL: &str = "gateway.networking.k8s.io/policy";
const TARGET_FIELDS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];

// === impl CustomResources ===

impl CustomResources {
    pub(crate) async fn list(api: &Api) -> Self {
        let mut found = Self::default();
        let definitions = Objects::in_cluster(api, "apiextensions.k8s.io/v1", DEFINITIONS);
        let listed = found.checked(DEFINITIONS, definitions.list("", ListContent::Metadata).await);
        let mut listed: Vec<_> = listed
            .iter()
            .flatten()
            .map(|definition| &definition["metadata"])
            .collect();
        // The routes come first, because they name the kinds of the extensions.
        listed.sort_by_key(|metadata| !text(&metadata["name"]).ends_with(GROUP));
        // Ingresses can name Traefik's kind too.
        let mut extensions = BTreeSet::from([("traefik.io".to_owned(), Arc::<str>::from(MIDDLEWARE))]);
        for metadata in listed {
            let name = text(&metadata["name"]);
            let (plural, group) = name.split_once('.').unwrap_or_default();
            let is_api = group == GROUP;
            // Not every implementation labels its policies.
            let may_be_policy =
                group != GROUP && (plural.ends_with("policies") || metadata["labels"][POLICY_LABEL].is_string());
            let may_be_extension = extensions.iter().any(|(known, _)| known == group);
            if !is_api && !may_be_policy && !may_be_extension {
                continue;
            }
            let Some(Some(definition)) = found.checked(name, definitions.get(name).await) else {
                continue;
            };
            let Some(version) = items(&definition["spec"]["versions"])
                .iter()
                .rfind(|version| version["served"] == true)
            else {
                continue;
            };
            let kind = text(&definition["spec"]["names"]["kind"]);
            let fields = &version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
            let is_policy = TARGET_FIELDS.iter().any(|field| fields[field].is_object());
            if is_api || is_policy || extensions.contains(&(group.to_owned(), kind.into())) {
                let api_version = format!("{group}/{}", text(&version["name"]));
                let values = Objects::in_cluster(api, &api_version, plural)
                    .list("", ListContent::Whole)
                    .await;
                // Unlike those of built-in kinds, the items of these lists have their type.
                let values: Vec<Value> = found.checked(name, values).unwrap_or_default();
                for object in values.iter().filter_map(object) {
                    if gateway_api::has_parents(&object) {
                        extensions.extend(
                            ExtensionFilter::foreign(&object)
                                .into_iter()
                                .map(|extension| (extension.group, extension.object.kind)),
                        );
                    }
                    found.objects.push(object);
                }
            }
        }
        found
    }

    fn checked<T>(&mut self, resource: &str, result: Result<T, ApiError>) -> Option<T> {
        if result.as_ref().is_err_and(|error| !error.is_not_found()) {
            self.unread.push(resource.to_owned());
        }
        result.ok()
    }
}
