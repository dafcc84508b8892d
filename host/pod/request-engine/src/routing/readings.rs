//! Prevents ambiguous paths from bypassing access control.
//!
//! Backends interpret paths differently: one may read `/public/..%2Fadmin` as `/admin`. The access control of every
//! such interpretation, or reading, therefore applies to the request.

use std::rc::Rc;

use route_model::{Block, CLOSED_BACKEND, Check, Rule};

use super::{AMBIGUOUS_BACKEND, Router, TargetText};
use crate::{Engine, EngineError, Interrupt, MapName, Request, paths, target::ParsedTarget};

/// The access control of a target.
enum TargetProtection {
    Closed,
    /// A policy, checks or a firewall.
    Enforced(Rc<ParsedTarget>),
    /// Something that the engine does not know, such as a rule in the backend. This is the target's text.
    Unknown(String),
}

impl Router<'_> {
    /// Returns whether any route of the host or the listener has access control.
    pub(super) fn has_guards(&mut self, listener: Option<&str>) -> Result<bool, Interrupt> {
        let [host, wildcard, _] = self.ingress_hosts();
        let scopes = [b"*".to_vec(), host, wildcard]
            .into_iter()
            .chain(listener.map(|name| format!("{name}|").into()));
        self.has_any(MapName::DecodedHosts, scopes)
    }

    /// Returns the target for another interpretation of a path. `routed` is the target of the original path.
    fn find_interpretation_target(
        &mut self,
        listener: Option<&str>,
        interpretation: &[u8],
        routed: &str,
    ) -> Result<Option<Rc<str>>, Interrupt> {
        match listener {
            Some(listener) => self.search_tables(listener, interpretation, Some(routed)),
            None => self.find_ingress_target(interpretation),
        }
    }

    /// Returns whether a path has access control that differs from that of a routed request.
    pub(crate) fn has_other_protection(&mut self, request: &Request<'_>, path: &[u8]) -> Result<bool, Interrupt> {
        let routed = [request.backend, request.route, request.parameters].join("|");
        for target in self.find_other_targets(request, path, &routed)? {
            let other = TargetProtection::decode(self.engine, TargetText::split(&target))?;
            if other.is_some() && other != TargetProtection::decode(self.engine, TargetText::split(&routed))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the targets that another path of a routed request could have.
    fn find_other_targets(
        &mut self,
        request: &Request<'_>,
        path: &[u8],
        routed: &str,
    ) -> Result<Vec<Rc<str>>, Interrupt> {
        let mut targets = Vec::from_iter(self.find_interpretation_target(request.listener, path, routed)?);
        // On a half-moved host, the Gateway's tables lack the paths of the remaining Ingresses.
        if request.listener.is_some() && self.environment.is_moved_path()? {
            targets.extend(
                self.find_ingress_target(path)?
                    .filter(|target| !TargetText::split(target).is_moved()),
            );
        }
        Ok(targets)
    }

    /// Returns the targets that a client could get for the path to which a rule has rewritten its request.
    pub(crate) fn find_rewritten(&mut self, request: &Request<'_>, path: &[u8]) -> Result<Vec<Rc<str>>, Interrupt> {
        let routed = [request.backend, request.route, request.parameters].join("|");
        if request.listener.is_some() && self.is_closed(request.listener, TargetText::split(&routed), path, 2)? {
            return Ok(vec![CLOSED_BACKEND.into()]);
        }
        let found = self.find_other_targets(request, path, &routed)?;
        let Some(text) = found
            .first()
            .map(|target| TargetText::split(target))
            .filter(|text| text.is_moved())
        else {
            return Ok(found);
        };
        // On a half-moved host, only the Gateway's tables have the policy. The entry's name starts with the Gateway.
        let gateway = text.route.rsplit('/').next().unwrap_or_default().split('_').take(2);
        let gateway = gateway.collect::<Vec<_>>().join("/");
        let mut targets = Vec::new();
        for scheme in ["http", "https"] {
            let listener = self.find_listener(&format!("routes:{gateway}:{scheme}"), self.host)?;
            targets.extend(self.search_tables(&listener, path, Some(&routed))?);
        }
        Ok(targets)
    }

    /// Returns the target that has the access control of all interpretations of `path`, or the backend for status 400
    /// if they conflict. `routed` is the path that has selected `target`.
    pub(super) fn apply_interpretations(
        &mut self,
        listener: Option<&str>,
        path: &[u8],
        routed: &[u8],
        mut target: Rc<str>,
    ) -> Result<Rc<str>, Interrupt> {
        if TargetText::split(&target).is_remainder() || TargetText::split(&target).backend == super::MISDIRECTED_BACKEND
        {
            return Ok(target);
        }
        let mut protection = TargetProtection::decode(self.engine, TargetText::split(&target))?;
        let mut others = vec![Rc::clone(&target)];
        for interpretation in paths::other_interpretations(path, if listener.is_some() { path } else { routed }) {
            if protection == Some(TargetProtection::Closed) {
                break;
            }
            let Some(other) = self.find_interpretation_target(listener, &interpretation, &target)? else {
                continue;
            };
            others.push(Rc::clone(&other));
            let Some(other_protection) = TargetProtection::decode(self.engine, TargetText::split(&other))? else {
                continue;
            };
            if protection.as_ref() == Some(&other_protection) {
                continue;
            }
            let shown = bstr::BStr::new(&interpretation);
            self.environment.note(format_args!(
                "a backend may read the path as {shown}, which has access control"
            ));
            if protection.is_some() && other_protection != TargetProtection::Closed {
                return Ok(AMBIGUOUS_BACKEND.into());
            }
            target = other;
            protection = Some(other_protection);
        }
        self.apply_limits(target, protection.as_ref(), &others)
    }

    /// Returns a target with this protection that has the limits of all `others`, or else the backend for status 400.
    fn apply_limits(
        &mut self,
        target: Rc<str>,
        protection: Option<&TargetProtection>,
        others: &[Rc<str>],
    ) -> Result<Rc<str>, Interrupt> {
        if protection == Some(&TargetProtection::Closed) || others.iter().all(|other| *other == target) {
            return Ok(target);
        }

        let parse = |text: &str| self.engine.target(TargetText::split(text).parameters);
        let parsed: Vec<_> = others.iter().map(|other| parse(other)).collect::<Result<_, _>>()?;
        for candidate in std::iter::once(&target).chain(others) {
            let own = parse(candidate)?;
            let has_all_limits = parsed.iter().all(|other| own.model.has_limits_of(&other.model));
            let own_protection = TargetProtection::decode(self.engine, TargetText::split(candidate))?;
            if has_all_limits && own_protection.as_ref() == protection {
                return Ok(Rc::clone(candidate));
            }
        }

        self.environment.note(format_args!(
            "a backend may read the path as that of a route with other limits"
        ));
        Ok(AMBIGUOUS_BACKEND.into())
    }
}

impl TargetProtection {
    /// Returns `None` for an open target.
    fn decode(engine: &Engine, text: TargetText<'_>) -> Result<Option<Self>, EngineError> {
        if !text.is_guarded() || text.is_closed() {
            return Ok(text.is_closed().then_some(Self::Closed));
        }
        let target = engine.target(text.parameters)?;
        let policy = &target.model.policy;
        // The route for a host's remaining paths protects no backend, but a redirect may replace a protected path.
        if text.is_remainder() && !may_return(&policy.rules, [&policy.server, &policy.location]) {
            return Ok(None);
        }
        Ok(Some(if policy.is_empty() && target.model.checks.is_empty() {
            Self::Unknown([text.backend, text.route, text.parameters].join("|"))
        } else {
            Self::Enforced(target)
        }))
    }
}

fn may_return<'a>(rules: &'a [Rule], blocks: [&'a Block; 2]) -> bool {
    let mut rules = Vec::from_iter(rules);
    let mut blocks = blocks.to_vec();
    while !(rules.is_empty() && blocks.is_empty()) {
        if let Some(block) = blocks.pop() {
            rules.extend(&block.rules);
            blocks.extend(block.locations.iter().map(|location| &location.block));
        }
        match rules.pop() {
            Some(Rule::Return { .. }) => return true,
            Some(Rule::If { block, .. }) => blocks.push(block),
            _ => {}
        }
    }
    false
}

impl PartialEq for TargetProtection {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Closed, Self::Closed) => true,
            (Self::Unknown(own), Self::Unknown(other)) => own == other,
            (Self::Enforced(own), Self::Enforced(other)) => {
                let own = &own.model;
                let other = &other.model;
                let id = |check: &Check| check.id.clone();
                (own.policy == other.policy || own.policy.is_empty() && other.policy.is_empty())
                    && own.checks.iter().map(id).eq(other.checks.iter().map(id))
            }
            _ => false,
        }
    }
}
