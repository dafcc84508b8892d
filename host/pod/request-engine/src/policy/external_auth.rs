//! External authentication: a subrequest to a service allows or denies the request.
//!
//! The URL may lead back to HAProxy. Each pod therefore adds a mark to `X-Haptic-Depth`, which a client cannot compute,
//! and ignores all other text there. It responds with 500 instead of a fourth nested request.

use std::rc::Rc;

use bstr::ByteSlice as _;
use route_model::{Block, Destination, ExternalAuth, text};

use super::{
    PolicyEvaluation, PolicyResult,
    access::{AccessVerdict, Denial},
};
use crate::{
    EngineError, Field, Headers, Reason, Remote, Subrequest, Subresponse,
    headers::{buffered_size, escape_value, is_hop_header},
    paths,
};

/// An authentication URL may lead back to a route that needs authentication.
const MAX_DEPTH: usize = 3;

fn fields_named(response: &Subresponse, name: &str) -> Vec<Field> {
    response
        .headers
        .iter()
        .filter(|(own, _)| own == name.as_bytes())
        .cloned()
        .collect()
}

impl<'a> PolicyEvaluation<'a> {
    pub(super) fn check_external_auth(&mut self) -> PolicyResult<AccessVerdict> {
        let Some(auth) = &self.level.policy.auth else {
            return Ok(AccessVerdict::NotApplicable);
        };
        let is_under = |start: &String| {
            [self.rules.path(), self.request.target]
                .iter()
                .all(|path| path.starts_with_str(start))
        };
        if auth.exempt.as_ref().is_some_and(is_under) {
            return Ok(AccessVerdict::NotApplicable);
        }
        let response = self.with_exchanged_headers(|evaluation| evaluation.call_auth_service(auth))?;
        let Some(response) = response else {
            let reason = match self.failure {
                Some(EngineError::AuthRefused(reason)) => reason,
                _ => Reason::AuthUnavailable,
            };
            return Ok(AccessVerdict::deny(reason, 500));
        };
        let status = response.status;
        self.environment
            .note(format_args!("the authentication service responds with {status}"));
        // A proxy before the service may have turned its own denial into a gRPC error, which has the status 200.
        let is_grpc_error = response
            .headers
            .iter()
            .any(|(name, code)| name == b"grpc-status" && code != b"0");
        if is_grpc_error || auth.only.is_some() && (201..300).contains(&status) {
            return Ok(AccessVerdict::deny(Reason::AuthDenied, 403));
        }
        self.rules.auth_response = Some(Rc::clone(&response));
        self.response.cookies.extend(
            fields_named(&response, "set-cookie")
                .into_iter()
                .map(|(_, value)| value),
        );
        self.response.always_sets_cookies |= auth.always_set_cookie;
        for [name, text] in self.rules.blocks.clone().into_iter().flat_map(|block| &block.auth_set) {
            let value = self.expand(text)?;
            self.rules.variables.push((name, value));
        }
        if (200..300).contains(&status) {
            self.copy_headers(self.copied_names(), &response)?;
            return Ok(AccessVerdict::Allow);
        }
        let location = fields_named(&response, "location");
        let reason = if status >= 500 {
            Reason::AuthUnavailable
        } else {
            Reason::AuthDenied
        };
        Ok(AccessVerdict::Deny(match status {
            _ if auth.relay => {
                self.response.cookies.clear();
                let is_relayed =
                    |name: &[u8]| !is_hop_header(name) && (response.body.is_some() || !name.starts_with(b"content-"));
                let headers = response
                    .headers
                    .iter()
                    .filter(|(name, _)| is_relayed(name))
                    .cloned()
                    .collect();
                Denial {
                    reason,
                    status,
                    headers,
                    body: response.body.clone(),
                }
            }
            300..400 if auth.redirects && !location.is_empty() => Denial {
                headers: location,
                ..Denial::new(reason, status)
            },
            _ if status == 401 || auth.fail_any => Denial {
                headers: fields_named(&response, "www-authenticate"),
                ..Denial::new(reason, 401)
            },
            403 => Denial::new(reason, status),
            _ => {
                self.failure = Some(EngineError::AuthStatus(status));
                Denial::new(Reason::AuthUnavailable, 500)
            }
        }))
    }

    fn call_auth_service(&mut self, auth: &'a ExternalAuth) -> PolicyResult<Option<Rc<Subresponse>>> {
        let (blocks, status) = self.run_auth_rules(auth.block.as_ref())?;
        if let Some(status) = status {
            return Ok(Some(Rc::new(Subresponse {
                status,
                ..Subresponse::default()
            })));
        }

        self.with_auth_cache(auth, |evaluation| evaluation.send_auth_request(auth, blocks))
    }

    fn send_auth_request(
        &mut self,
        auth: &'a ExternalAuth,
        blocks: Vec<&'a Block>,
    ) -> PolicyResult<Option<Rc<Subresponse>>> {
        // Each call adds this pod's mark.
        let marks = self.headers.last("x-haptic-depth").unwrap_or_default().to_vec();
        let mark = self.environment.mark("depth")?;
        if marks.find_iter(&mark).count() >= MAX_DEPTH {
            self.failure = Some(EngineError::AuthCycle);
            return Ok(None);
        }
        let mut headers = self.forwardable_headers();
        if let Some((password, _)) = self
            .identity
            .hidden_password
            .as_ref()
            .filter(|(_, level)| *level == self.entered)
        {
            headers.set("authorization", password);
        }
        let method = match &auth.only {
            Some(names) => self.keep_only(names, &mut headers)?,
            None => {
                self.describe_request(&mut headers);
                auth.method.as_deref().unwrap_or("GET")
            }
        };
        for [name, text] in auth
            .request
            .iter()
            .chain(blocks.into_iter().flat_map(|block| &block.request))
        {
            headers.set(name, &self.expand(text)?);
        }
        headers.set("x-haptic-depth", &[&marks, mark.as_bytes()].concat());
        let mut request = Subrequest {
            method: method.to_owned(),
            reads_body: auth.relay,
            ..self.subrequest(&auth.destination, headers)?
        };
        self.fit_into_buffer(&mut request)?;
        let response = self.environment.fetch(&request)?;
        self.failure = Some(match response.as_ref().map(|response| response.refusal) {
            Some(None) => return Ok(response),
            Some(Some(reason)) => EngineError::AuthRefused(reason),
            None => EngineError::AuthUnavailable,
        });
        Ok(None)
    }

    /// Makes the subrequest fit into a buffer, or responds with 414. Several headers repeat the URL, but only
    /// `X-Auth-Request-Redirect` can be dropped, because the service may base its decision on the others.
    fn fit_into_buffer(&mut self, request: &mut Subrequest) -> PolicyResult {
        let capacity = self.engine.settings.buffer_bytes();
        let size = |request: &Subrequest| {
            request.target.len() + buffered_size(request.headers.iter().map(|(name, value)| (&name[..], &value[..])))
        };
        if size(request) > capacity {
            request.headers.retain(|(name, _)| name != b"x-auth-request-redirect");
        }
        if size(request) > capacity {
            Err(self.reply(Reason::TooLarge, 414))
        } else {
            Ok(())
        }
    }

    /// Prepares Gateway API's external authorization, which gets the request's own method and path. Returns the method.
    fn keep_only(&mut self, names: &[String], headers: &mut Headers<'_>) -> PolicyResult<&'a str> {
        let is_method =
            |method: &&str| text::is_word(method, 1..=usize::MAX, "_-") && !method.contains(char::is_numeric);
        // The service could resolve such a path to one outside of its prefix.
        let method = self
            .request
            .method
            .to_str()
            .ok()
            .filter(is_method)
            .filter(|_| !paths::has_parent_segment(self.raw_path()));
        headers.remove_where(|name| !names.iter().any(|kept| kept.as_bytes() == name));
        method.ok_or_else(|| self.reply(Reason::BadRequest, 400))
    }

    fn describe_request(&self, headers: &mut Headers<'_>) {
        let scheme = self.scheme();
        let target = self.request.target;
        let url = [scheme, b"://", self.headers.last("host").unwrap_or_default(), target].concat();
        for (name, value) in [
            ("x-original-url", &url[..]),
            ("x-original-uri", target),
            ("x-auth-request-redirect", target),
            ("x-original-method", self.request.method),
            ("x-scheme", scheme),
            ("x-sent-from", b"haptic"),
        ] {
            headers.set(name, value);
        }
    }

    pub(super) fn forwardable_headers(&self) -> Headers<'a> {
        let mut headers = self.headers.clone();
        headers.remove_where(is_hop_header);
        headers
    }

    /// Returns a GET request for a destination. It keeps the marks that stop a loop of mirrors.
    pub(super) fn subrequest(
        &mut self,
        destination: &Destination,
        mut headers: Headers<'_>,
    ) -> PolicyResult<Subrequest> {
        let mut target = paths::escape(&self.expand(&destination.path)?, "#");
        if !target.starts_with(b"/") {
            target.insert(0, b'/');
        }
        if !headers.has("host") {
            headers.add("host", escape_value(&self.expand(&destination.host)?));
        }
        headers.set(
            "x-haptic-copy",
            self.request.headers.last("x-haptic-copy").unwrap_or_default(),
        );
        let remote = match &destination.name {
            None => None,
            Some(name) => {
                let name = String::from_utf8(self.expand(name)?)
                    .ok()
                    .filter(|host| text::is_word(host, 1..=usize::MAX, "._:-"));
                let name = name.ok_or(EngineError::InvalidRemoteName)?;
                Some(Remote {
                    name,
                    port: destination.port,
                    address: destination.address.clone(),
                })
            }
        };
        let backend = destination.backend.clone();
        let method = "GET".to_owned();
        Ok(Subrequest {
            backend,
            remote,
            method,
            target,
            headers: headers.to_fields(),
            reads_body: false,
        })
    }
}
