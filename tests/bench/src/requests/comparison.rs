//! Compares haptic's CPU time with that of the previous release and of Traefik, in each variant and protocol.
//!
//! The time of HAProxy alone excludes the agent and the request host, which a debug build does not optimise.

use std::time::Duration;

use super::{
    Case,
    kinds::Kind,
    load::{Protocol, Sample},
    proxies::Proxy,
    results::Results,
    variants::Variant,
};
use crate::report::{Table, Target, ratio};

/// The kinds and the proxies that are also measured behind a trusted proxy.
pub(super) const KINDS: [Kind; 8] = [
    Kind::Plain,
    Kind::AddressList,
    Kind::Rewrite,
    Kind::Cors,
    Kind::AuthUrl,
    Kind::Plugin,
    Kind::TlsPost,
    Kind::Grpc,
];
pub(super) const PROXIES: [Proxy; 3] = [Proxy::Haptic, Proxy::Baseline, Proxy::Traefik];

const HEADINGS: [&str; 10] = [
    "Route",
    "haptic",
    "HAProxy alone",
    "Previous release",
    "HAProxy alone",
    "Traefik",
    "Against the previous release",
    "HAProxy alone",
    "Against Traefik",
    "HAProxy alone",
];

/// Selects one of the CPU times of a sample.
type Figure = fn(&Sample) -> Duration;
const TOTAL: Figure = |sample| sample.cpu;
const HAPROXY: Figure = |sample| sample.haproxy_cpu;

pub(super) fn print(results: &Results) {
    for protocol in Protocol::ALL {
        for variant in Variant::ALL {
            if !results
                .0
                .keys()
                .any(|case| case.protocol == protocol && case.variant == variant)
            {
                continue;
            }
            let mut table = Table::new("comparison", &HEADINGS);
            for kind in Kind::ALL {
                table.push(
                    kind.label(),
                    cells(
                        results,
                        Case {
                            protocol,
                            variant,
                            kind,
                            proxy: Proxy::Haptic,
                        },
                    ),
                );
            }
            println!(
                "\n{}, {}: CPU time per request in µs, and its ratios",
                protocol.label(),
                variant.label()
            );
            table.print();
        }
    }
}

fn cells(results: &Results, haptic: Case) -> [Option<String>; 9] {
    let baseline = Case {
        proxy: Proxy::Baseline,
        ..haptic
    };
    let traefik = Case {
        proxy: Proxy::Traefik,
        ..haptic
    };
    let micros = |case: Case, figure: Figure| {
        let time = figure(&results.median_sample(case)?);
        Some(format!("{:.0}", time.as_secs_f64() * 1e6))
    };
    let against = |figure: Figure, reference: (Case, Figure), target: Target| {
        let value = median_ratio(results, (haptic, figure), reference)?;
        Some(
            format!("{value:.2}× {}", target.verdict(value).trim_start())
                .trim_end()
                .to_owned(),
        )
    };
    let target = match haptic.kind {
        Kind::Plain | Kind::AddressList | Kind::Cors | Kind::Rewrite | Kind::Post | Kind::TlsPost | Kind::Grpc => {
            Target::Below(1.0)
        }
        _ => Target::None,
    };
    [
        micros(haptic, TOTAL),
        micros(haptic, HAPROXY),
        micros(baseline, TOTAL),
        micros(baseline, HAPROXY),
        micros(traefik, TOTAL),
        against(TOTAL, (baseline, TOTAL), target),
        against(HAPROXY, (baseline, HAPROXY), target),
        against(TOTAL, (traefik, TOTAL), target),
        against(HAPROXY, (traefik, TOTAL), target),
    ]
}

/// Returns the median of each round's ratio. The two cases of a round run back to back, so they have similar noise.
fn median_ratio(results: &Results, subject: (Case, Figure), reference: (Case, Figure)) -> Option<f64> {
    let times = |(case, figure): (Case, Figure)| results.0.get(&case).map(|samples| samples.iter().map(figure));
    let rounds = times(subject)?.zip(times(reference)?);
    let mut ratios: Vec<f64> = rounds
        .filter_map(|(time, reference)| ratio(Some(time), Some(reference)))
        .collect();
    ratios.sort_by(f64::total_cmp);
    ratios.get(ratios.len() / 2).copied()
}
