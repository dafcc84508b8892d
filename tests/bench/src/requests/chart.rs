//! Draws the CPU times as a bar chart in SVG, with one panel per protocol.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};

use super::{
    kinds::Kind,
    load::Protocol,
    proxies::Proxy,
    results::{COMPARED, Results},
};

/// The colours of the proxies, and that of the text. All have enough contrast on white and on black.
const COLOURS: [&str; 3] = ["#2f7de1", "#8f98a1", "#d97b16"];
const TEXT: &str = "#727b85";
const WIDTH: f64 = 820.0;
const LABELS: f64 = 180.0;
const PANEL: f64 = 320.0;
const LONGEST_BAR: f64 = 275.0;
const BAR: f64 = 12.0;
const GAP: f64 = 10.0;

pub(super) fn write(results: &Results, path: &Path) -> Result<()> {
    let micros = |protocol, kind, proxy| Some(results.median(protocol, kind, proxy)?.cpu.as_secs_f64() * 1e6);
    let kinds: Vec<_> = Kind::ALL
        .into_iter()
        .filter(|kind| kind.is_feature() && Proxy::Traefik.has(*kind))
        .collect();
    let panels = [(Protocol::Http1, LABELS), (Protocol::Http2, LABELS + PANEL)];
    let figures = |kind: &Kind| Protocol::ALL.map(|protocol| COMPARED.map(|proxy| micros(protocol, *kind, proxy)));
    let longest = kinds.iter().flat_map(figures).flatten().flatten().fold(1.0, f64::max);

    let mut body = text(
        0.0,
        16.0,
        r#" font-weight="bold""#,
        "CPU time per request in µs (less is better)",
    );
    let mut x = LABELS + PANEL;
    for (proxy, colour) in COMPARED.into_iter().zip(COLOURS) {
        body += &(bar(x, 6.0, BAR, colour) + &text(x + 18.0, 16.0, "", proxy.label()));
        x += 80.0;
    }
    for (protocol, x) in panels {
        body += &text(x, 46.0, r#" font-weight="bold""#, protocol.label());
    }
    let mut y = 56.0;
    for kind in kinds {
        body += &text(LABELS - GAP, y + 22.0, r#" text-anchor="end""#, kind.label());
        for (proxy, colour) in COMPARED.into_iter().zip(COLOURS) {
            for (protocol, x) in panels {
                let Some(micros) = micros(protocol, kind, proxy) else {
                    continue;
                };
                let length = micros / longest * LONGEST_BAR;
                body += &bar(x, y, length, colour);
                body += &text(x + length + 4.0, y + 9.5, r#" font-size="11""#, &format!("{micros:.0}"));
            }
            y += BAR;
        }
        y += GAP;
    }
    let size = format!(r#"width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}""#);
    let style = format!(r#"font-family="Helvetica, Arial, sans-serif" font-size="13" fill="{TEXT}""#);
    let svg = format!("<svg xmlns=\"http://www.w3.org/2000/svg\" {size} {style}>\n{body}</svg>\n");
    fs::write(path, svg).with_context(|| format!("writing {}", path.display()))
}

fn text(x: f64, y: f64, attributes: &str, content: &str) -> String {
    format!("<text x=\"{x:.0}\" y=\"{y}\"{attributes}>{content}</text>\n")
}

fn bar(x: f64, y: f64, length: f64, colour: &str) -> String {
    format!(
        "<rect x=\"{x}\" y=\"{y}\" width=\"{length:.1}\" height=\"{}\" fill=\"{colour}\"/>\n",
        BAR - 1.0
    )
}
