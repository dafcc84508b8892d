//! Parses a target's parameters into one policy level for each object that contributes to them.

use std::mem::take;

use route_model::{Block, Check, Filters, Header, Policy, Target};

pub(crate) struct ParsedTarget {
    pub(crate) model: Target,
    /// The levels in their order: the outer objects, then the remaining `guards`, and last the route itself.
    pub(crate) levels: Vec<PolicyLevel>,
    /// The number of outer objects at the start of `levels`.
    pub(crate) outer_count: usize,
}

/// The policy, filters and checks of one object, such as a Gateway or a route.
#[derive(Default)]
pub(crate) struct PolicyLevel {
    pub(crate) policy: Policy,
    /// The policy's header edits, as the outermost of its blocks.
    pub(crate) block: Block,
    pub(crate) server: Option<Block>,
    pub(crate) location: Option<Block>,
    /// The filters for the level's own responses.
    pub(crate) filters: Filters,
    pub(crate) checks: Vec<Check>,
    /// The headers that carry an identity from the checks.
    pub(crate) claim_headers: Vec<String>,
    pub(crate) firewalls: Vec<String>,
    /// The edits of an outer object, which no inner one can undo.
    pub(crate) request: Vec<Header>,
    pub(crate) response: Vec<Header>,
    /// The further headers that the level takes from the authentication service of the first one.
    pub(crate) default_copy: Option<Vec<String>>,
}

// === impl ParsedTarget ===

impl ParsedTarget {
    pub(crate) fn parse(parameters: &str) -> Option<Self> {
        let model = Target::decode_parameters(parameters)?;
        let outer_access = model.policy.guards.iter().cloned().map(Policy::from);
        let policies = outer_access.chain([Policy {
            guards: Vec::new(),
            ..model.policy.clone()
        }]);
        let mut levels: Vec<_> = policies
            .map(|policy| PolicyLevel::new(policy, &model.filters))
            .collect();
        let outer_count = model.levels.len();
        let route = levels.len() - 1;
        if outer_count > route {
            return None;
        }
        let mut inner_checks = model.checks.clone();
        let mut inner_claims: Vec<_> = inner_checks.iter().flat_map(|check| check.headers.clone()).collect();
        for (level, outer) in levels.iter_mut().zip(&model.levels) {
            let Target { filters, checks, .. } = outer.decode()?;
            level.filters = filters;
            level.request = outer.request.clone();
            level.response = outer.response.clone();
            level.default_copy.clone_from(&outer.copy);
            level.claim_headers = checks.iter().flat_map(|check| check.headers.clone()).collect();
            inner_claims.retain(|name| !level.claim_headers.contains(name));
            inner_checks.retain(|check| {
                !checks
                    .iter()
                    .any(|own_check| own_check.id == check.id && own_check.is_firewall() == check.is_firewall())
            });
            level.set_checks(checks);
        }
        // The first access control lists the headers of all levels, and `copy` only those of its own.
        if let Some(own) = levels[0].default_copy.take() {
            levels[route].default_copy = levels[0].policy.auth.as_mut()?.copy.replace(own);
        }
        if model.levels.iter().any(|level| level.has_blocks) {
            levels[0].server = levels[route].server.take();
            levels[0].location = levels[route].location.take();
        }
        let check_level = if outer_count > 0 {
            route
        } else {
            model.check_level().saturating_sub(1).min(route)
        };
        levels[check_level].claim_headers = inner_claims;
        levels[check_level].set_checks(inner_checks);
        levels[route].firewalls = take(&mut levels[check_level].firewalls);
        Some(Self {
            model,
            levels,
            outer_count,
        })
    }

    pub(crate) fn route(&self) -> &PolicyLevel {
        self.levels.last().expect("the route is a level")
    }

    /// Returns whether the route uses nginx's defaults and has not opted out of the one named `default`.
    pub(crate) fn follows_nginx(&self, default: &str) -> bool {
        self.model
            .filters
            .nginx
            .as_ref()
            .is_some_and(|exceptions| !exceptions.iter().any(|exception| exception == default))
    }

    pub(crate) fn is_nginx(&self) -> bool {
        self.model.filters.nginx.is_some()
    }
}

// === impl PolicyLevel ===

impl PolicyLevel {
    fn new(mut policy: Policy, filters: &Filters) -> Self {
        let block = Block {
            request: take(&mut policy.request),
            response: take(&mut policy.response),
            ..Block::default()
        };
        let [server, location] = [&mut policy.server, &mut policy.location]
            .map(|block| Some(take(block)).filter(|taken| *taken != Block::default()));
        Self {
            policy,
            block,
            server,
            location,
            filters: filters.clone(),
            ..Self::default()
        }
    }

    fn set_checks(&mut self, checks: Vec<Check>) {
        let firewalls: Vec<_>;
        (firewalls, self.checks) = checks.into_iter().partition(Check::is_firewall);
        self.firewalls = firewalls.into_iter().map(|firewall| firewall.id).collect();
    }

    pub(crate) fn has_blocks(&self) -> bool {
        self.server.is_some() || self.location.is_some()
    }
}
