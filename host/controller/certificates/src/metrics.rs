//! Metrics for certificate expiry and renewals.

use std::sync::atomic::AtomicU64;

use haptic_stages::telemetry::metrics::AlwaysListed;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

use crate::CertificateRole;

/// Certificate metrics, registered once per process.
#[derive(Clone, Debug)]
pub struct CertificateMetrics {
    expiry: Family<CertificateLabel, Gauge<u64, AtomicU64>>,
    renewals: Family<ResultLabel, Counter>,
}

/// The outcome of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    Issued,
    /// Another replica wrote first.
    Overtaken,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CertificateLabel {
    certificate: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabel {
    certificate: &'static str,
    result: &'static str,
}

// === impl CertificateMetrics ===

impl CertificateMetrics {
    /// Registers `haptic_certificate_expiry_timestamp_seconds{certificate}` and
    /// `haptic_certificate_renewals_total{certificate,result}`.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            expiry: Family::default(),
            renewals: Family::default(),
        };
        registry.register(
            "haptic_certificate_expiry_timestamp_seconds",
            "Expiry time of the certificate in the Secret, in seconds since the Unix epoch",
            AlwaysListed(metrics.expiry.clone()),
        );
        registry.register(
            "haptic_certificate_renewals",
            "Certificate renewals by this replica, by result: issued, overtaken by another replica, or failed",
            AlwaysListed(metrics.renewals.clone()),
        );
        metrics
    }

    pub(crate) fn expiry(&self, role: CertificateRole, at: u64) {
        self.expiry
            .get_or_create(&CertificateLabel {
                certificate: role.name(),
            })
            .set(at);
    }

    pub(crate) fn renewal(&self, role: CertificateRole, result: Renewal) {
        let result = match result {
            Renewal::Issued => "issued",
            Renewal::Overtaken => "overtaken",
            Renewal::Failed => "failed",
        };
        self.renewals
            .get_or_create(&ResultLabel {
                certificate: role.name(),
                result,
            })
            .inc();
    }
}
