//! Accessibility: contrast in both color schemes, accessible names and small screens.

use anyhow::{Result, ensure};
use haptic_e2e::{ColorScheme, Scripts, ingress};
use serde_json::Value;

use super::Fixture;

/// Finds text with less contrast against its background than WCAG 2.2 requires (4.5:1).
const FIND_LOW_CONTRAST: &str = r#"
const parse = (color) => (color.match(/[\d.]+/g) ?? [0, 0, 0, 0]).map(Number);
const light = ([r, g, b]) => [r, g, b].map((v) => v / 255)
  .map((v) => (v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4))
  .reduce((sum, v, i) => sum + v * [0.2126, 0.7152, 0.0722][i], 0);
const behind = (element) => {
  for (let at = element; at; at = at.parentElement) {
    const color = parse(getComputedStyle(at).backgroundColor);
    if (color.length < 4 || color[3] === 1) return color;
  }
  return [255, 255, 255];
};
const faint = [];
for (const element of document.querySelectorAll("body *")) {
  const text = [...element.childNodes].filter((n) => n.nodeType === 3).map((n) => n.textContent.trim()).join("");
  if (!text || !element.checkVisibility() || element.closest(".hidden, .skip")) continue;
  const [a, b] = [light(parse(getComputedStyle(element).color)), light(behind(element))].sort((x, y) => y - x);
  if ((a + 0.05) / (b + 0.05) < 4.5) faint.push(`${element.tagName}.${element.className}: ${text.slice(0, 40)}`);
}
return [document.querySelectorAll("body *").length, faint];
"#;

/// Finds controls and regions without an accessible name, and headings that skip a level.
const FIND_UNNAMED: &str = r#"
const wrong = [];
for (const field of document.querySelectorAll("input, button")) {
  const name = field.labels?.length || field.textContent.trim();
  if (!name) wrong.push(field.outerHTML);
}
for (const region of document.querySelectorAll("section, [role=region], nav, form, article")) {
  const by = region.getAttribute("aria-labelledby");
  const name = region.getAttribute("aria-label") || (by && document.getElementById(by)?.textContent.trim());
  if (!name) wrong.push(region.outerHTML.slice(0, 80));
}
let level = 0;
for (const heading of document.querySelectorAll("h1, h2, h3, h4")) {
  const next = Number(heading.tagName[1]);
  if (next > level + 1) wrong.push(`${heading.outerHTML} after level ${level}`);
  level = next;
}
for (const table of document.querySelectorAll("table")) {
  if (!table.caption?.textContent.trim()) wrong.push("a table without a caption");
  for (const cell of table.querySelectorAll("th")) if (!cell.scope) wrong.push(cell.outerHTML);
}
for (const landmark of ["header", "nav", "main", "footer", "h1"]) {
  if (document.querySelectorAll(landmark).length !== 1) wrong.push(`not one ${landmark}`);
}
return wrong;
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn has_sufficient_contrast_and_accessible_names() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let annotations = [("haptic.rs/backend-protocol", "dice")];
    fixture.shop.write(
        "common/bad.yaml",
        &ingress("bad", "bad.localhost", "/", &annotations, "web"),
    )?;
    fixture.shop.write(
        "common/warned.yaml",
        &ingress("warned", "warned.localhost", "/", &[], "missing"),
    )?;
    fixture.shop.edit(
        haptic_e2e::CONFIG,
        "errorfile 503 general/503.http",
        "errorfile 503 general/503.http {{ nowhere }}",
    )?;
    fixture.eventually("/", "#configuration", "rejected").await;
    for path in ["/", "/?line=server&host=shop.localhost&path=/", "/?line=no+line"] {
        for scheme in [ColorScheme::Light, ColorScheme::Dark] {
            fixture.browser.prefer(scheme).await?;
            fixture.navigate(path).await?;
            let found = fixture.browser.execute(FIND_LOW_CONTRAST).await?;
            ensure!(
                found[0].as_u64().is_some_and(|elements| elements > 100),
                "the page has too few elements: {found}"
            );
            ensure!(
                found[1] == Value::Array(Vec::new()),
                "{path} in {scheme:?}: {:#}",
                found[1]
            );
        }
        let unnamed = fixture.browser.execute(FIND_UNNAMED).await?;
        ensure!(unnamed == Value::Array(Vec::new()), "{path}: {unnamed:#}");
    }
    // The dark scheme must differ from the light one.
    let background = "return getComputedStyle(document.body).backgroundColor";
    let dark = fixture.browser.execute(background).await?;
    fixture.browser.prefer(ColorScheme::Light).await?;
    ensure!(
        fixture.browser.execute(background).await? != dark,
        "both schemes are {dark}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn fits_a_phone_screen_without_horizontal_scrolling() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    fixture.browser.resize(360, 740).await?;
    for path in ["/", "/?line=server&host=shop.localhost&path=/"] {
        fixture.navigate(path).await?;
        let overflow = "return document.documentElement.scrollWidth - document.documentElement.clientWidth";
        let wider = fixture.browser.execute(overflow).await?;
        ensure!(wider == 0, "{path} is {wider} px wider than the screen");
    }
    Ok(())
}
