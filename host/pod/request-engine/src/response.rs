//! The edits of a response. They are prepared while the request's headers still exist.

use std::rc::Rc;

use bstr::ByteSlice as _;
use route_model::{Replacement, Replacements};

use crate::{
    Environment, HeaderEdits, Headers, Interrupt, Reason, Reply, ReplyBody, ResponseChecks, Review, Search, Subrequest,
    Subresponse,
    headers::{escape_value, is_hop_header},
    pattern::find_groups,
    policy::{AffinityCookie, reason_phrase},
    target::ParsedTarget,
    template::{TemplatePart, parts},
};

/// The statuses for which nginx's `add_header` applies.
const SUCCESSES: [u16; 10] = [200, 201, 204, 206, 301, 302, 303, 304, 307, 308];

#[derive(Default)]
pub struct ResponsePlan {
    pub(crate) edits: Vec<ResponseEdit>,
    pub(crate) backend: Option<Box<BackendEdits>>,
    pub(crate) error_service: Option<Box<ErrorService>>,
    pub(crate) checks: Option<Box<ResponseChecks>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ResponseEdit {
    Remove(Vec<u8>),
    /// Removes a header of the backend, but not one of a reply.
    Hide(Vec<u8>),
    RemoveOnSuccess(Vec<u8>),
    Add(Vec<u8>, Vec<u8>),
    AddOnSuccess(Vec<u8>, Vec<u8>),
    /// The position at which a reply's own headers or the [`BackendEdits`] are applied.
    Origin,
    /// A placeholder for the edits from the response phase of the check with this ID.
    CheckPlaceholder(String),
    /// These enclose the edits of an outer policy, which must not make the session cookie of an inner login cacheable.
    BeginOuter,
    EndOuter,
}

/// The rewrites of the backend's cookies and redirects.
pub(crate) struct BackendEdits {
    pub(crate) target: Rc<ParsedTarget>,
    pub(crate) tenant: String,
    pub(crate) affinity_cookie: Option<AffinityCookie>,
    /// The values of the variables that the replacements use.
    pub(crate) variables: Vec<(String, Vec<u8>)>,
}

/// The service that has the pages for some of the backend's statuses.
pub(crate) struct ErrorService {
    pub(crate) statuses: String,
    pub(crate) request: Subrequest,
}

// === impl ResponsePlan ===

impl ResponsePlan {
    /// Returns the edits of any response from the backend, or `None` if they depend on that response.
    pub fn fixed_edits(&self) -> Option<HeaderEdits> {
        let is_fixed = |edit: &ResponseEdit| !matches!(edit, ResponseEdit::AddOnSuccess(..) | ResponseEdit::BeginOuter);
        (self.backend.is_none() && self.error_service.is_none() && self.edits.iter().all(is_fixed)).then(|| {
            let mut headers = Headers::default();
            apply(&self.edits, 0, None, &mut headers);
            headers.into_edits()
        })
    }

    /// Returns the edits that turn a response without headers into the reply.
    pub fn edits_of_reply(&self, reply: &Reply) -> HeaderEdits {
        let mut headers = Headers::default();
        apply(&self.edits, reply.status, Some(reply), &mut headers);
        headers.into_edits()
    }

    pub fn edits_of_response(
        &self,
        environment: &mut dyn Environment,
        status: u16,
        mut headers: Headers<'_>,
    ) -> Result<HeaderEdits, Interrupt> {
        let origin = self
            .edits
            .iter()
            .position(|edit| *edit == ResponseEdit::Origin)
            .unwrap_or(0);
        apply(&self.edits[..origin], status, None, &mut headers);
        if let Some(backend) = &self.backend {
            backend.apply(environment, &mut headers)?;
        }
        apply(&self.edits[origin..], status, None, &mut headers);
        Ok(headers.into_edits())
    }

    /// Returns the plugins that must see the response before the plan applies.
    pub fn checks(&self) -> Option<&ResponseChecks> {
        self.checks.as_deref()
    }

    /// Adds the edits of the [`Self::checks`], and returns their replacement of the response.
    pub fn apply_review(&mut self, review: Option<&Review>) -> Option<Reply> {
        let reply = |reason, status, headers, body: &[u8]| {
            let body = if body.is_empty() {
                reason_phrase(status).as_bytes()
            } else {
                body
            };
            Reply {
                reason,
                status,
                headers,
                body: ReplyBody::Text(body.to_vec()),
            }
        };
        let checks = self.checks.take()?;
        let Some(review) = review else {
            return (!checks.are_optional).then(|| reply(Reason::CheckUnavailable, 503, Vec::new(), &[]));
        };
        for (id, edits) in &review.edits {
            if let Some(place) = self
                .edits
                .iter()
                .position(|edit| matches!(edit, ResponseEdit::CheckPlaceholder(own) if own == id))
            {
                self.edits.splice(place..=place, ResponseEdit::from_header_edits(edits));
            }
        }
        review
            .replacement
            .as_ref()
            .map(|(status, headers, body)| reply(Reason::Replaced, *status, headers.clone(), body))
    }

    pub fn replaces_errors(&self) -> bool {
        self.error_service.is_some()
    }

    /// Returns the request for the page that replaces a response with this status.
    pub fn error_page_request(&self, status: u16) -> Option<Subrequest> {
        let status = status.to_string();
        let mut request = self
            .error_service
            .as_ref()
            .filter(|service| service.statuses.contains(&status))?
            .request
            .clone();
        request.headers.retain(|(name, _)| name != b"x-code");
        request.headers.push((b"x-code".to_vec(), status.into_bytes()));
        Some(request)
    }

    /// Returns the reply for the response to [`Self::error_page_request`], unless its body is incomplete.
    pub fn error_page(mut page: Subresponse) -> Option<Reply> {
        page.headers.retain(|(name, _)| !is_hop_header(name));
        Some(Reply {
            reason: Reason::Replaced,
            status: page.status,
            headers: page.headers,
            body: ReplyBody::Text(page.body?),
        })
    }
}

fn apply(edits: &[ResponseEdit], status: u16, reply: Option<&Reply>, headers: &mut Headers<'_>) {
    let mut is_secret = false;
    for edit in edits {
        match edit {
            ResponseEdit::Remove(name) => headers.remove_unseen(name),
            ResponseEdit::Hide(name) if reply.is_none() => headers.remove_unseen(name),
            ResponseEdit::RemoveOnSuccess(name) if SUCCESSES.contains(&status) => headers.remove_unseen(name),
            ResponseEdit::Add(name, value) => headers.add(name, &**value),
            ResponseEdit::AddOnSuccess(name, value) if SUCCESSES.contains(&status) => headers.add(name, &**value),
            ResponseEdit::Origin => {
                let own = reply.map_or(&[][..], |reply| &reply.headers);
                for (name, _) in own {
                    headers.remove_unseen(name);
                }
                for (name, value) in own {
                    headers.add(name, &**value);
                }
            }
            ResponseEdit::BeginOuter => is_secret = headers.last("cache-control") == Some(b"no-store"),
            ResponseEdit::EndOuter if is_secret && headers.has("set-cookie") => {
                headers.set("cache-control", b"no-store");
            }
            ResponseEdit::Hide(_)
            | ResponseEdit::RemoveOnSuccess(_)
            | ResponseEdit::AddOnSuccess(..)
            | ResponseEdit::EndOuter
            | ResponseEdit::CheckPlaceholder(_) => {}
        }
    }
}

// === impl ResponseEdit ===

impl ResponseEdit {
    pub(crate) fn remove(name: impl AsRef<[u8]>) -> Self {
        Self::Remove(name.as_ref().to_ascii_lowercase())
    }

    pub(crate) fn add(name: impl AsRef<[u8]>, value: impl Into<Vec<u8>>) -> Self {
        Self::Add(name.as_ref().to_vec(), value.into())
    }

    pub(crate) fn from_header_edits(edits: &HeaderEdits) -> impl Iterator<Item = Self> {
        let added = edits.added.iter().map(|(name, value)| Self::add(name, &**value));
        edits.removed.iter().map(Self::remove).chain(added)
    }

    pub(crate) fn concerns(&self, header: &str) -> bool {
        let (Self::Remove(name) | Self::Hide(name) | Self::Add(name, _) | Self::AddOnSuccess(name, _)) = self else {
            return false;
        };
        name.eq_ignore_ascii_case(header.as_bytes())
    }
}

// === impl BackendEdits ===

impl BackendEdits {
    fn apply(&self, environment: &mut dyn Environment, headers: &mut Headers<'_>) -> Result<(), Interrupt> {
        let none = Replacements::default();
        let replace = self.target.route().policy.replace.as_ref().unwrap_or(&none);
        for name in ["set-cookie", "location", "refresh"] {
            let values: Vec<_> = headers.values(name).map(<[u8]>::to_vec).collect();
            headers.remove(name);
            for value in values {
                let edited = match name {
                    "set-cookie" => {
                        match self
                            .affinity_cookie
                            .as_ref()
                            .and_then(|affinity_cookie| affinity_cookie.cookie(&value, headers))
                        {
                            Some(cookie) => cookie,
                            None => self.edit_cookie(environment, replace, &value)?,
                        }
                    }
                    "location" => self.replace(environment, &replace.location, &value)?,
                    _ => match value.to_ascii_lowercase().find("url=").map(|at| value.split_at(at + 4)) {
                        Some((start, url)) => [start, &self.replace(environment, &replace.location, url)?].concat(),
                        None => value,
                    },
                };
                headers.add(name, edited);
            }
        }
        Ok(())
    }

    fn edit_cookie(
        &self,
        environment: &mut dyn Environment,
        replace: &Replacements,
        cookie: &[u8],
    ) -> Result<Vec<u8>, Interrupt> {
        let mut parts: Vec<_> = cookie.split_str(";").map(<[u8]>::to_vec).collect();
        for attribute in &mut parts[1..] {
            let Some((name, value)) = attribute.split_once_str("=") else {
                continue;
            };
            let replacements = match &name.trim_ascii_start().to_ascii_lowercase()[..] {
                b"path" => &replace.path,
                b"domain" => &replace.domain,
                _ => continue,
            };
            *attribute = [name, b"=", &self.replace(environment, replacements, value)?].concat();
        }
        Ok(bstr::join(";", parts))
    }

    /// Applies the first replacement that matches.
    fn replace(
        &self,
        environment: &mut dyn Environment,
        replacements: &[Replacement],
        subject: &[u8],
    ) -> Result<Vec<u8>, Interrupt> {
        for [pattern, text] in replacements {
            let Some(groups) = find_groups(environment, &self.tenant, Search { pattern, subject })? else {
                continue;
            };
            let mut expanded = Vec::new();
            for part in parts(text) {
                expanded.extend(match part {
                    TemplatePart::Text(text) => text.as_bytes(),
                    TemplatePart::Group(index) => groups.get(index).map_or(&[][..], Vec::as_slice),
                    TemplatePart::Variable(name) => self
                        .variables
                        .iter()
                        .find(|variable| variable.0 == name)
                        .map_or(&[][..], |variable| &variable.1),
                });
                crate::policy::check_expansion(expanded.len())?;
            }
            return Ok(escape_value(&expanded));
        }
        Ok(subject.to_vec())
    }
}
