//! Ends a session here and at the provider, and makes sure that the logout ends on a page.

use std::time::Duration;

use haptic_request_api::{CheckError, Decision};
use tokio::time::timeout;
use url::Url;

use super::{
    pages::{self, Page},
    visit::OidcRequest,
};

/// A logout removes the cookies even if the provider does not respond.
const MAX_WAIT: Duration = Duration::from_secs(2);

// === impl OidcRequest ===

impl OidcRequest<'_> {
    pub(super) async fn log_out(&self) -> Decision {
        if self
            .request
            .header_values("sec-fetch-site")
            .any(|site| site == b"cross-site")
        {
            let page = Page::new(self.request, 403, "Another site cannot log you out.");
            return page.link("Log out", self.oidc.logout_path.clone()).respond(Vec::new());
        }
        let client = &self.oidc.client;
        let storage = &self.oidc.storage;
        let mut session = storage.remove(&self.cookies).await;
        let mut cookies = self.cookies.clear_session();
        if let Some(unshared) = &self.unshared {
            session = session.or(storage.remove(unshared).await);
            cookies.extend(unshared.clear_session());
        }
        let revoke = async {
            let Some(session) = session.as_ref().filter(|session| !session.refresh_token.is_empty()) else {
                return;
            };
            let result = timeout(MAX_WAIT, client.revoke(&session.refresh_token)).await;
            if let Err(error) = result.unwrap_or_else(|elapsed| Err(CheckError::Unavailable(elapsed.to_string()))) {
                tracing::warn!(policy = %client.policy, %error, "cannot revoke a refresh token");
            }
        };
        let target = self.oidc.post_logout_url.as_ref().map(|url| {
            if url.starts_with('/') {
                self.absolute_url(url)
            } else {
                url.clone()
            }
        });
        cookies.extend(
            target
                .as_deref()
                .and_then(strip_query)
                .map(|page| self.cookies.set_logout_page(&page)),
        );
        let logout = timeout(MAX_WAIT, client.logout_request(session.as_ref(), target.as_deref()));
        match (tokio::join!(logout, revoke).0, &target) {
            (Ok(Some((url, fields))), _) => pages::submit(url, &fields, cookies),
            (_, Some(target)) => pages::redirect(target, cookies),
            _ => self.logged_out().respond(cookies),
        }
    }

    /// Returns whether the browser has just logged out and now requests the post-logout page.
    pub(super) fn ends_logout(&self) -> bool {
        strip_query(&self.absolute_url(&self.request.target)).is_some_and(|page| self.cookies.is_logout_page(&page))
    }

    pub(super) fn logged_out(&self) -> Page {
        Page::new(self.request, 200, "You are logged out.").link("Log in", self.login_link_to(&self.home()))
    }
}

/// Returns a URL's host and path. A provider may add a query.
fn strip_query(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    Some(format!("{}{}", url.host_str()?, url.path()))
}
