//! Turns the samples into tables, and into ratios with their targets.

use std::{collections::BTreeMap, path::Path, time::Duration};

use anyhow::Result;

use super::{
    Case,
    kinds::Kind,
    load::{Protocol, Sample},
    proxies::Proxy,
    variants::Variant,
};
use crate::{
    report::{Table, Target, print_ratio, ratio},
    stats::Samples,
};

/// The proxies that are compared on every kind of route.
pub(super) const COMPARED: [Proxy; 3] = [Proxy::Haptic, Proxy::Nginx, Proxy::Traefik];

/// The samples of each case, one per round.
pub(super) struct Results(pub(super) BTreeMap<Case, Vec<Sample>>);

// === impl Results ===

impl Results {
    /// Returns the medians of the direct requests. For the peers, an HTTPRoute is a plain route.
    pub(super) fn median(&self, protocol: Protocol, kind: Kind, proxy: Proxy) -> Option<Sample> {
        let case = Case {
            protocol,
            variant: Variant::Direct,
            kind,
            proxy,
        };
        let is_plain = kind == Kind::HttpRoute
            && self.0.contains_key(&Case {
                proxy: Proxy::Haptic,
                ..case
            });
        self.median_sample(if is_plain && !proxy.has(kind) {
            Case {
                kind: Kind::Plain,
                ..case
            }
        } else {
            case
        })
    }

    /// Returns the medians of all rounds.
    pub(super) fn median_sample(&self, case: Case) -> Option<Sample> {
        let samples = self.0.get(&case)?;
        let median = |figure: fn(&Sample) -> Duration| samples.iter().map(figure).collect::<Samples>().median();
        Some(Sample {
            cpu: median(|sample| sample.cpu),
            haproxy_cpu: median(|sample| sample.haproxy_cpu),
            p99: median(|sample| sample.p99),
        })
    }

    pub(super) fn print(&self) {
        self.tables().iter().for_each(Table::print);
        for protocol in Protocol::ALL {
            println!();
            self.print_ratios(protocol);
        }
    }

    pub(super) fn write_to(&self, page: &Path) -> Result<()> {
        self.tables().iter().try_for_each(|table| table.write_to(page))
    }

    fn tables(&self) -> [Table; 2] {
        let cell = |protocol, kind, proxy| {
            let sample = self.median(protocol, kind, proxy)?;
            Some(format!(
                "{:.0} ({:.1})",
                sample.cpu.as_secs_f64() * 1e6,
                sample.p99.as_secs_f64() * 1e3
            ))
        };
        let headings = [
            "Route",
            "HTTP/1.1: haptic",
            "nginx",
            "Traefik",
            "HTTP/2 over TLS: haptic",
            "nginx",
            "Traefik",
        ];
        let mut kinds = Table::new("requests", &headings);
        for kind in Kind::ALL {
            let cells = Protocol::ALL.map(|protocol| COMPARED.map(|proxy| cell(protocol, kind, proxy)));
            kinds.push(kind.label(), cells.concat());
        }
        let mut plain = Table::new(
            "plain-requests",
            &["Plain route", Protocol::Http1.label(), Protocol::Http2.label()],
        );
        for proxy in [
            Proxy::Haproxy,
            Proxy::HaproxyWithHeaders,
            Proxy::Haptic,
            Proxy::HapticWithHooks,
        ] {
            plain.push(
                proxy.label(),
                Protocol::ALL.map(|protocol| cell(protocol, Kind::Plain, proxy)),
            );
        }
        [kinds, plain]
    }

    fn print_ratios(&self, protocol: Protocol) {
        let cpu = |kind, proxy| self.median(protocol, kind, proxy).map(|sample| sample.cpu);
        let p99 = |kind, proxy| self.median(protocol, kind, proxy).map(|sample| sample.p99);
        let print = |kind: Kind, text: &str, value, target| {
            print_ratio(&format!("{} {}: {text}", protocol.name(), kind.name()), value, target);
        };
        for kind in Kind::ALL.into_iter().filter(|kind| kind.is_feature()) {
            let target = match kind {
                Kind::Plain | Kind::HttpRoute => Target::AtMost(1.35),
                _ if kind.is_decided_at_once() => Target::AtMost(1.8),
                _ => Target::None,
            };
            let bare = cpu(Kind::Plain, Proxy::Haproxy);
            print(
                kind,
                "CPU against HAProxy without rules",
                ratio(cpu(kind, Proxy::Haptic), bare),
                target,
            );
            print(
                kind,
                "the same with rules in two hooks",
                ratio(cpu(kind, Proxy::HapticWithHooks), bare),
                Target::None,
            );
        }
        let post = ratio(cpu(Kind::Post, Proxy::Haptic), cpu(Kind::Plain, Proxy::Haptic));
        print(
            Kind::Post,
            "CPU against a GET, which reuses its connection",
            post,
            Target::None,
        );
        let cached = ratio(
            cpu(Kind::AuthCache, Proxy::Haptic),
            cpu(Kind::AddressList, Proxy::Haptic),
        );
        print(
            Kind::AuthCache,
            "CPU against an address list",
            cached,
            Target::AtMost(1.3),
        );
        for kind in Kind::ALL {
            let [of_cpu, of_p99] = if kind.is_feature() {
                [Target::AtMost(0.8), Target::Below(1.0)]
            } else {
                [Target::None; 2]
            };
            print(
                kind,
                "CPU against Traefik",
                ratio(cpu(kind, Proxy::Haptic), cpu(kind, Proxy::Traefik)),
                of_cpu,
            );
            print(
                kind,
                "p99 against Traefik",
                ratio(p99(kind, Proxy::Haptic), p99(kind, Proxy::Traefik)),
                of_p99,
            );
        }
    }
}
