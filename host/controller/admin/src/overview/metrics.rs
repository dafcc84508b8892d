//! The metrics of routes and of their certificates. A scrape derives them from the render that the status page lists, so no
//! change waits for them.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Weak},
};

use haptic_explain::ClosedRoutes;
use haptic_model::{FilePath, ObjectRef};
use haptic_pipeline::lookups::certificates::Expiries;
use haptic_stages::events::Render;
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet},
    metrics::MetricType,
};
use serde_json::Value;

use super::{Overview, is_leader};

/// Maximum number of objects of one namespace with a series of their own. One tenant cannot use up the series of another.
const MAX_NAMED_OBJECTS: usize = 100;

/// A collector whose `encode` may block.
pub struct RouteMetrics {
    overview: Overview,
    series: Mutex<Series>,
}

/// The samples of one render.
#[derive(Default)]
struct Series {
    render: Weak<Render>,
    expiries: Expiries,
    certificates: Vec<(CertificateLabels, u64)>,
    closed_routes: BTreeMap<ObjectLabels, u64>,
}

#[derive(Debug, PartialEq, EncodeLabelSet)]
struct CertificateLabels {
    file: String,
    namespace: String,
    secret: String,
}

#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord, EncodeLabelSet)]
struct ObjectLabels {
    namespace: String,
    kind: String,
    name: String,
}

// === impl RouteMetrics ===

impl RouteMetrics {
    pub fn new(overview: &Overview) -> Self {
        Self {
            overview: overview.clone(),
            series: Mutex::default(),
        }
    }

    /// Updates the series. Returns `None` on a follower and before the first render.
    fn update(&self, series: &mut Series) -> Option<()> {
        let state = &self.overview.0;
        let process = state.process.read().clone()?;
        let iteration = state.iteration.read().clone()?;
        if !is_leader(Some(&iteration)) {
            return None;
        }
        let (render, _) = state.record.lock().listed_render(true)?;
        if series.render.ptr_eq(&Arc::downgrade(&render)) {
            return Some(());
        }

        let rendered = &render.output.rendered;
        let default_secret = iteration
            .compiled
            .get()
            .pipeline
            .renderer
            .setting("default_certificate");
        series.expiries.update(rendered);
        series.certificates = series
            .expiries
            .iter()
            .map(|(file, expiry)| (CertificateLabels::new(file, &default_secret), expiry.0))
            .collect();

        let now = process.clock.timestamp();
        let closed = ClosedRoutes::find(rendered, &render.output.findings, now);
        if let Some(error) = &closed.error {
            tracing::warn!(error, "the metric of closed routes is incomplete");
        }
        series.closed_routes = limit_objects(closed.by_object);
        series.render = Arc::downgrade(&render);
        Some(())
    }
}

impl Collector for RouteMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let mut series = self.series.lock();
        if self.update(&mut series).is_none() {
            *series = Series::default();
        }

        let name = "haptic_tls_certificate_expiry_timestamp_seconds";
        let help = "Expiry time of each certificate that HAProxy presents, in seconds since the Unix epoch";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, expiry) in &series.certificates {
            family.encode_family(labels)?.encode_gauge(expiry)?;
        }

        let help = "Routes that respond with 403 because their access control cannot be enforced, by object";
        let mut family = encoder.encode_descriptor("haptic_closed_routes", help, None, MetricType::Gauge)?;
        for (labels, count) in &series.closed_routes {
            family.encode_family(labels)?.encode_gauge(count)?;
        }
        Ok(())
    }
}

impl fmt::Debug for RouteMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RouteMetrics")
    }
}

/// Returns the series for counts by object. The further objects of a namespace share one without a kind and a name.
fn limit_objects(counts: BTreeMap<Option<ObjectRef>, u64>) -> BTreeMap<ObjectLabels, u64> {
    let mut series = BTreeMap::new();
    let mut objects_by_namespace = BTreeMap::<_, usize>::new();
    for (object, count) in counts {
        let mut labels = ObjectLabels::default();
        if let Some(object) = object {
            labels.namespace = object.namespace.to_string();
            let objects = objects_by_namespace.entry(object.namespace).or_default();
            *objects += 1;
            if *objects <= MAX_NAMED_OBJECTS {
                labels.kind = object.kind.to_string();
                labels.name = object.name.to_string();
            }
        }
        *series.entry(labels).or_default() += count;
    }
    series
}

// === impl CertificateLabels ===

impl CertificateLabels {
    /// Reads the Secret from the name of the file, as the traffic metrics read a Service from that of a backend.
    fn new(file: &FilePath, default_secret: &Value) -> Self {
        let stem = file
            .as_str()
            .strip_prefix("ssl/")
            .and_then(|name| name.strip_suffix(".pem"));
        let default_field = |field: &str| default_secret[field].as_str().unwrap_or_default();
        let (namespace, secret) = match stem.unwrap_or_default().split('_').collect::<Vec<_>>()[..] {
            [namespace, secret] | [namespace, secret, "client"] => (namespace, secret),
            ["default"] if !default_field("name").is_empty() => (default_field("namespace"), default_field("name")),
            _ => ("", ""),
        };
        Self {
            file: file.to_string(),
            namespace: namespace.to_owned(),
            secret: secret.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_name_of_a_file_gives_its_secret() {
        let setting = json!({ "namespace": "haptic", "name": "fallback" });
        for (file, setting, expected) in [
            ("ssl/shop_web.example.pem", &setting, "shop/web.example"),
            ("ssl/shop_identity_client.pem", &setting, "shop/identity"),
            ("ssl/default.pem", &setting, "haptic/fallback"),
            ("ssl/default.pem", &Value::Null, "/"),
            ("ssl/site.pem", &setting, "/"),
            ("ssl/a_b_c.pem", &setting, "/"),
        ] {
            let labels = CertificateLabels::new(&FilePath::new(file).unwrap(), setting);
            assert_eq!(format!("{}/{}", labels.namespace, labels.secret), expected, "{file}");
        }
    }

    #[test]
    fn a_namespace_with_many_closed_objects_hides_no_other_namespace() {
        let ingress = |namespace: &str, name: &str| Some(ObjectRef::new("Ingress", namespace, name));
        let mut counts = BTreeMap::from([(ingress("shop", "web"), 1)]);
        counts.extend((0..MAX_NAMED_OBJECTS + 5).map(|number| (ingress("large", &number.to_string()), 2)));

        let series = limit_objects(counts);

        let labels = |namespace: &str, kind: &str, name: &str| ObjectLabels {
            namespace: namespace.to_owned(),
            kind: kind.to_owned(),
            name: name.to_owned(),
        };
        assert_eq!(series.len(), MAX_NAMED_OBJECTS + 2);
        assert_eq!(series[&labels("large", "", "")], 10);
        assert_eq!(series[&labels("shop", "Ingress", "web")], 1);
    }
}
