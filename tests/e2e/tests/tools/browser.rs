//! Tests the status page in a real browser: content, search, escaping and accessibility.

#![allow(clippy::unwrap_used, reason = "tests")]

mod accessibility;
mod hostile;
mod navigation;
mod objects;
mod outages;
mod overview;
mod own_backends;
mod refresh;
mod routes;
mod search;
mod trace;

use anyhow::{Context as _, Result};
use haptic_e2e::{Browser, Haptic, RunOptions, Scripts, Shop, builds};

/// The shop on the newest HAProxy, and a browser for its status page.
struct Fixture {
    shop: Shop,
    haptic: Haptic,
    browser: Browser,
}

impl Fixture {
    async fn open(scripts: Scripts) -> Result<Self> {
        Self::with_shop(Shop::open().await?, scripts).await
    }

    async fn with_shop(shop: Shop, scripts: Scripts) -> Result<Self> {
        let newest = builds(&["3.4"]).remove(0);
        let mut haptic = Haptic::start(
            &shop,
            &newest,
            RunOptions {
                debug: Some(shop.debug()),
                ..RunOptions::default()
            },
        )?;
        haptic.wait_until_served(&shop).await;
        let browser = Browser::start(scripts).await?;
        let fixture = Self { shop, haptic, browser };
        // The page may not show the pod's result yet.
        fixture.eventually("/", "#pods .tag.good", "serving").await;
        Ok(fixture)
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.shop.debug())
    }

    async fn navigate(&self, path: &str) -> Result<()> {
        self.browser
            .open(&self.url(path))
            .await
            .with_context(|| format!("open {path}"))
    }

    /// Opens the page, fills in a search form, submits it and returns the result.
    async fn search(&self, fields: &[(&str, &str)]) -> Result<String> {
        self.navigate("/").await?;
        for (field, value) in fields {
            self.browser.fill(&format!("#{field}"), value).await?;
        }
        let (last, _) = fields.last().context("no fields to fill in")?;
        self.browser.click(&format!("form:has(#{last}) button")).await?;
        // A click does not always wait for the navigation that it triggers.
        Ok(haptic_e2e::eventually("the search result", async || self.browser.text("#answer").await.ok()).await)
    }

    /// Waits until the open page, without a reload, has all of `expected` in the selected element. Returns its text.
    async fn shows(&self, selector: &str, expected: &[&str]) -> String {
        haptic_e2e::eventually(&format!("{selector} to contain {expected:?}"), async || {
            let text = self.browser.text(selector).await.ok()?;
            expected.iter().all(|part| text.contains(part)).then_some(text)
        })
        .await
    }

    /// Reloads the page until the selected element contains `expected`, and returns the element's text.
    async fn eventually(&self, path: &str, selector: &str, expected: &str) -> String {
        haptic_e2e::eventually(&format!("{selector} on {path} to contain `{expected}`"), async || {
            self.navigate(path).await.ok()?;
            self.browser
                .text(selector)
                .await
                .ok()
                .filter(|text| text.contains(expected))
        })
        .await
    }
}
