//! Replaces the Ingresses of the cases by the output of `haptic migrate convert`, which must give the same responses.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use haptic_e2e::binary;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    case::{self, Source, text},
    client::Proxy,
    gateways,
    stage::Stage,
};

/// The result for the cases of one haptic process.
pub(super) struct Conversion(Vec<Value>);

const GATEWAY: &str = "shop/edge";

/// Returns the selected cases that have only Ingresses.
pub(super) fn load(selection: &str) -> Result<Vec<Source>> {
    let mut sources = case::load(case::ANNOTATION_CASES, selection)?;
    sources.retain(|source| {
        source.case.routes.is_empty() && !source.case.requests.is_empty() && !source.case.oauth2_proxy
    });
    let mark = |source: &Source| {
        let mut document = source.document.clone();
        document["converted"] = json!(true);
        source.with_document(&source.label, document)
    };
    sources.iter().map(mark).collect()
}

impl Conversion {
    /// Converts the objects with the stage's configuration, and adds the Gateways that all cases share.
    pub(super) async fn run(stage: &Stage, objects: &[Value]) -> Result<Self> {
        stage.shop.apply("cases", objects)?;
        let mut command = Command::new(binary());
        command
            .args(["migrate", "convert", "--gateway", GATEWAY, "--output", "json"])
            .arg(stage.shop.manifests());
        let output = command.output().await?;
        let mut document: Value = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("convert: {}", String::from_utf8_lossy(&output.stderr)))?;
        let conversion = Self(serde_json::from_value(document["converted"].take())?);
        stage.shop.add_libraries(&["gateway"])?;
        stage.shop.configure(&json!({ "shared_gateways": [GATEWAY] }))?;
        let shared = conversion.objects("").filter(|object| object["spec"]["tls"].is_null());
        let [class, _] = gateways::shared(stage);
        stage
            .shop
            .apply("gateways", &shared.chain([class]).collect::<Vec<_>>())?;
        Ok(conversion)
    }

    /// Returns whether the output says that the Ingresses of a case are not converted exactly.
    pub(super) fn reports(&self, source: &Source) -> bool {
        let has_remark = |converted: &Value| {
            ["unconverted", "differences"]
                .iter()
                .any(|list| converted[list] != json!([]))
        };
        let has_note = |converted: &Value| {
            source
                .case
                .conversion_note
                .as_ref()
                .is_some_and(|note| converted["notes"].to_string().contains(note))
        };
        self.converted_for_case(source)
            .any(|converted| has_remark(converted) || has_note(converted))
    }

    /// Replaces the Ingresses among the objects of a case. Returns the hosts that have left the shared Gateway for one
    /// that validates clients, each with the listeners that `allocate` has returned for it.
    pub(super) fn replace(
        &self,
        source: &Source,
        objects: &mut Vec<Value>,
        mut allocate: impl FnMut() -> Result<Proxy>,
    ) -> Result<BTreeMap<String, Proxy>> {
        objects.retain(|object| object["kind"] != "Ingress" || !self.replaces(object));
        let first = objects.len();
        objects.extend(
            self.converted_for_case(source)
                .flat_map(|converted| self.objects(converted["source"].as_str().unwrap_or_default())),
        );
        let parent = |object: &Value| {
            object["spec"]
                .get("parentRef")
                .unwrap_or(&object["spec"]["parentRefs"][0])["name"]
                .clone()
        };
        let mut moved = BTreeMap::new();
        for mut gateway in self.objects("").filter(|object| !object["spec"]["tls"].is_null()) {
            let children: Vec<_> = objects[first..]
                .iter_mut()
                .filter(|object| parent(object) == gateway["metadata"]["name"])
                .collect();
            if children.is_empty() {
                continue;
            }
            let own = allocate()?;
            for child in children {
                move_ports(child, own);
                moved.extend(
                    child["spec"]["hostnames"]
                        .as_array()
                        .into_iter()
                        .flatten()
                        .map(|host| (text(host), own)),
                );
            }
            move_ports(&mut gateway, own);
            gateway["spec"]["addresses"] = json!([{ "value": own.http.ip() }]);
            objects.push(gateway);
        }
        Ok(moved)
    }

    fn replaces(&self, ingress: &Value) -> bool {
        let source = format!(
            "Ingress {}/{}",
            text(&ingress["metadata"]["namespace"]),
            text(&ingress["metadata"]["name"])
        );
        self.0
            .iter()
            .any(|converted| converted["source"] == source && converted["kept"] == false)
    }

    fn objects<'a>(&'a self, source: &'a str) -> impl Iterator<Item = Value> {
        let converted = self.0.iter().filter(move |converted| converted["source"] == source);
        converted.flat_map(|converted| converted["objects"].as_array().cloned().unwrap_or_default())
    }

    fn converted_for_case(&self, source: &Source) -> impl Iterator<Item = &Value> {
        let mut namespaces = vec![source.namespace.clone(), source.other_namespace()];
        namespaces.extend(
            source
                .case
                .ingresses
                .iter()
                .filter_map(|ingress| ingress.namespace.clone()),
        );
        self.0.iter().filter(move |converted| {
            namespaces
                .iter()
                .any(|namespace| text(&converted["source"]).starts_with(&format!("Ingress {namespace}/")))
        })
    }
}

/// Replaces the ports 80 and 443, which a Service would map.
fn move_ports(object: &mut Value, proxy: Proxy) {
    for list in ["/spec/listeners", "/spec/parentRefs"] {
        let entries = object
            .pointer_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for entry in entries.filter(|entry| entry["port"].is_number()) {
            entry["port"] = json!(if entry["port"] == 80 {
                proxy.http.port()
            } else {
                proxy.https.port()
            });
        }
    }
}
