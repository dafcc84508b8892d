//! Sends the requests of `http.fetch`. Errors contain no credentials, queries or response text.

use std::{sync::Arc, thread, time::Duration};

use haptic_haproxy::config_check::Cancellation;
use haptic_http::client_builder;
use haptic_store::{HttpContent, HttpEntry};
use haptic_util::root_cause;
use reqwest::{
    Client, StatusCode, Url,
    header::{self, HeaderName, HeaderValue},
};
use tokio::{task::JoinSet, time::timeout};

use crate::{HttpSources, Response, body, retry_after, sources::Source, update::Fetched};

const MAX_REDIRECTS: usize = 5;
/// How often a blocking fetch checks for cancellation.
const CANCELLATION_POLL: Duration = Duration::from_millis(50);

// === impl HttpSources ===

impl HttpSources {
    /// Makes one attempt to fetch the entry's request.
    pub async fn fetch(self: Arc<Self>, entry: HttpEntry) -> Response {
        if let Some((_, error)) = retry_after::pending(&entry.request) {
            return Response::new(entry, Err(error));
        }
        let result = match self.resolve(entry.request.url()) {
            Ok((url, source)) => timeout(source.timeout, self.follow_redirects(&entry, url, source))
                .await
                .unwrap_or_else(|_| {
                    Err(format!(
                        "the fetch took longer than the timeout of {:?}",
                        source.timeout
                    ))
                }),
            Err(reason) => Err(reason),
        };
        Response::new(entry, result)
    }

    /// Fetches all entries concurrently and blocks. It uses its own thread and runtime, because the caller may be
    /// inside one. After a cancellation, it returns only the finished attempts.
    pub fn fetch_all(self: &Arc<Self>, entries: Vec<HttpEntry>, cancelled: &Cancellation) -> Vec<Response> {
        let fetch = || {
            let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => {
                    let failed = |entry| Response::new(entry, Err(format!("cannot start the HTTP client: {error}")));
                    return entries.into_iter().map(failed).collect();
                }
            };
            let responses = runtime.block_on(async {
                let mut fetches: JoinSet<_> = entries.into_iter().map(|entry| self.clone().fetch(entry)).collect();
                let mut responses = Vec::new();
                while !fetches.is_empty() && !cancelled.is_cancelled() {
                    if let Ok(Some(Ok(response))) = timeout(CANCELLATION_POLL, fetches.join_next()).await {
                        responses.push(response);
                    }
                }
                responses
            });
            // Dropping the runtime would wait for name lookups that have timed out.
            runtime.shutdown_background();
            responses
        };
        thread::scope(|scope| scope.spawn(fetch).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    async fn follow_redirects(&self, entry: &HttpEntry, mut url: Url, first: &Source) -> Result<Fetched, String> {
        let mut source = first;
        for redirects in 0..=MAX_REDIRECTS {
            // An entity tag or a date describes one URL, and the target of a redirect can change. They are therefore
            // kept and sent only for the requested URL.
            let is_direct = redirects == 0;
            let known = entry.content.as_ref();
            let known = known.filter(|known| is_direct && (known.etag.is_some() || known.last_modified.is_some()));
            let mut request = source.client()?.get(url.clone());
            // Any of the template's headers may be a credential.
            for (name, value) in entry.request.headers().iter().filter(|_| is_direct) {
                let mut value = HeaderValue::from_bytes(value.as_bytes())
                    .map_err(|_| format!("the value of the header `{name}` is invalid"))?;
                value.set_sensitive(true);
                request = request.header(name.as_str(), value);
            }
            // A date has a resolution of one second, so it is sent only without an entity tag.
            request = match known {
                Some(HttpContent { etag: Some(etag), .. }) => request.header(header::IF_NONE_MATCH, etag),
                Some(HttpContent {
                    last_modified: Some(date),
                    ..
                }) => request.header(header::IF_MODIFIED_SINCE, date),
                _ => request,
            };
            let response = request.send().await.map_err(transport_error)?;
            match (response.status(), known) {
                (StatusCode::OK, _) => {
                    let [etag, last_modified] = [header::ETAG, header::LAST_MODIFIED]
                        .map(|name| header_text(&response, &name).filter(|_| is_direct));
                    let (text, reservation) = body::read(response, first.max_size, &self.budget).await?;
                    return Ok(Fetched {
                        content: HttpContent {
                            text,
                            etag,
                            last_modified,
                        },
                        reservation: Some(reservation),
                    });
                }
                (StatusCode::NOT_MODIFIED, Some(known)) => {
                    return Ok(Fetched {
                        content: known.clone(),
                        reservation: None,
                    });
                }
                (status, _) if matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308) => {
                    (url, source) = self.redirect_target(&url, &response)?;
                }
                (status, _) => {
                    let dropped = redirects > 0 && !entry.request.headers().is_empty();
                    let note = if dropped {
                        " after a redirect, which credentials do not follow"
                    } else {
                        ""
                    };
                    let error = format!("the server returned HTTP {}{note}", status.as_u16());
                    if let Some(delay) = header_text(&response, &header::RETRY_AFTER) {
                        retry_after::record(&entry.request, &delay, &error);
                    }
                    return Err(error);
                }
            }
        }
        Err(format!("the server redirects more than {MAX_REDIRECTS} times"))
    }

    fn redirect_target(&self, from: &Url, response: &reqwest::Response) -> Result<(Url, &Source), String> {
        let target = header_text(response, &header::LOCATION).and_then(|location| from.join(&location).ok());
        let target = target.ok_or("the server redirects to an invalid URL")?;
        if from.scheme() == "https" && target.scheme() != "https" {
            return Err("the server redirects from https to another scheme".to_owned());
        }
        // The path and the query of a redirect often hold a signature or a token.
        let origin = target.origin().ascii_serialization();
        self.resolve(target.as_str())
            .map_err(|reason| format!("the server redirects to a URL of {origin} that is not allowed: {reason}"))
    }
}

// === impl Source ===

impl Source {
    /// Creates the client on first use, so that only an `https` source needs the system's CAs.
    fn client(&self) -> Result<&Client, String> {
        let created = self.client.get_or_init(|| {
            // A pooled connection would belong to the runtime of an earlier blocking fetch.
            let mut builder = client_builder().pool_max_idle_per_host(0);
            if self.url.scheme() == "http" || !self.ca_certificates.is_empty() {
                builder = builder.tls_certs_only(self.ca_certificates.iter().cloned());
            }
            builder
                .build()
                .map_err(|error| format!("cannot create the HTTP client: {}", root_cause(&error)))
        });
        created.as_ref().map_err(Clone::clone)
    }
}

fn header_text(response: &reqwest::Response, name: &HeaderName) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
}

pub(crate) fn transport_error(error: reqwest::Error) -> String {
    format!("the request failed: {}", root_cause(&error.without_url()))
}
