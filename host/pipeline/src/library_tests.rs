//! Renders the bundled libraries with their plugins, without HAProxy.
#![allow(clippy::unwrap_used, reason = "tests")]

mod ingress;
mod overrides;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use haptic_model::{MinorVersion, Rendered};
use haptic_plugin_host::PluginHost;
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::Store;
use serde_json::{Value, json};

use crate::{
    config::{Candidate, ConfigObjects},
    plugin_loader::PluginLoader,
    testing::{passing_gate, raw},
};

/// A loader with the plugins of the libraries. It is shared, so that each is compiled once.
pub(crate) static LOADER: LazyLock<PluginLoader> = LazyLock::new(|| {
    let directory = std::env::var("HAPTIC_PLUGINS_DIR").expect("run this test through `make check`");
    let modules = ["routes", "explain"]
        .map(|name| (name.to_owned(), std::fs::read(format!("{directory}/{name}.wasm")).unwrap().into()));
    let host = Arc::new(PluginHost::new(Some(format!("{directory}/../plugin-cache").into())).unwrap());
    PluginLoader::new(host, modules.into(), passing_gate().loader.modules().clone())
});

/// The `spec` of a configuration.
struct Fixture(Value);

impl Fixture {
    fn libraries() -> Self {
        Self::of("ingress")
    }

    fn of(library: &str) -> Self {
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
        Inputs { snapshot, quarantined: Quarantined::default(), haproxy: MinorVersion::new(3, 4) }
    }

    fn render(&self, objects: &str) -> Rendered {
        self.renderer().render(&self.inputs(objects), &mut Memo::default()).unwrap()
    }
}

fn text(rendered: &Rendered, path: &str) -> String {
    String::from_utf8(rendered.files[path].content.to_vec()).unwrap()
}

fn findings(rendered: &Rendered) -> Vec<String> {
    rendered.findings.iter().map(ToString::to_string).collect()
}
