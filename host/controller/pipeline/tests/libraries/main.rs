//! Renders the bundled libraries with their plugins, without HAProxy.
#![allow(clippy::unwrap_used, reason = "tests")]

mod commits;
mod dependencies;
mod direct;
mod firewall;
mod ingress;
mod options;
mod overrides;
mod own_sections;
mod routes;
mod work;

use std::{collections::BTreeMap, sync::Arc};

use haptic_config::{Candidate, ConfigObjects};
use haptic_model::{MinorVersion, Rendered};
use haptic_pipeline::testing::{LOADER, raw};
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::Store;
use serde_json::{Value, json};

/// The `spec` of a configuration.
struct Fixture(Value);

impl Fixture {
    fn libraries() -> Self {
        Self::with_library("ingress")
    }

    fn with_library(library: &str) -> Self {
        Self(json!({ "libraryRefs": [{ "name": library, "bundled": true }] }))
    }

    fn context(mut self, values: Value) -> Self {
        self.0["extraContext"] = values;
        self
    }

    fn snippet(mut self, name: &str, text: &str) -> Self {
        self.0["templateSnippets"][name]["template"] = text.into();
        self
    }

    fn candidate(&self) -> Candidate {
        let metadata = json!({ "name": "test" });
        let config = json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata, "spec": self.0 });
        ConfigObjects::select([raw(&config)]).candidate().unwrap()
    }

    fn renderer(&self) -> Renderer {
        let candidate = self.candidate();
        Renderer::compile(candidate.templates.clone(), LOADER.load(&candidate).set.unwrap()).unwrap()
    }

    fn inputs(&self, objects: &str) -> Inputs {
        let objects: BTreeMap<String, Vec<Value>> = serde_norway::from_str(objects).unwrap();
        let (snapshot, findings) = Store::fixture(self.candidate().resources().unwrap(), &objects);
        assert_eq!(findings, [], "the fixtures are valid");
        Inputs {
            snapshot,
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        }
    }

    fn render(&self, objects: &str) -> Rendered {
        self.renderer()
            .render(&self.inputs(objects), &mut Memo::default())
            .unwrap()
    }
}

fn text(rendered: &Rendered, path: &str) -> String {
    String::from_utf8(rendered.files[path].content.to_vec()).unwrap()
}

fn findings(rendered: &Rendered) -> Vec<String> {
    rendered.findings.iter().map(ToString::to_string).collect()
}
