//! Computes which clients can reach a target without credentials. This mirrors `policy/access.rs`. When in doubt, it
//! reports less protection.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::IpNet;
use route_model::{AddressAction, AddressPage, Block, ExternalAuth, ListReference, PageResult, Policy, Rule};

use crate::{
    addresses::parse_network,
    target::{ParsedTarget, PolicyLevel},
};

/// What a client without credentials needs in order to reach a target's backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protection {
    /// No such client reaches it.
    Login,
    /// An address in one of these networks. A large stored list appears as its reference.
    Networks(Vec<String>),
    None,
}

/// A function that returns the fragment with a digest.
pub type FragmentReader<'a> = &'a mut dyn FnMut(&str) -> Option<String>;

/// An upper bound for the addresses of clients.
#[derive(Clone, Default)]
struct ClientSet {
    networks: Vec<IpNet>,
    stored_lists: BTreeSet<String>,
}

// === impl Protection ===

impl Protection {
    /// Returns whether a list of networks may have all addresses of a family.
    pub fn may_include_everyone(list: &str, fragment: FragmentReader<'_>) -> bool {
        ClientSet::default().with(list, fragment).is_none()
    }

    /// Analyses the parameters of a target, in which fragments are expanded. Each path of its route starts with `path`.
    /// `trusted_peers` are the networks that the settings allow to name any client.
    pub fn from_parameters(
        parameters: &str,
        path: &str,
        trusted_peers: &[String],
        fragment: FragmentReader<'_>,
    ) -> Self {
        let Some(target) = ParsedTarget::parse(parameters) else {
            return Self::None;
        };
        let has_snippet_lists = target
            .levels
            .iter()
            .flat_map(|level| level.server.iter().chain(&level.location))
            .any(has_address_list);
        // The peers that are trusted to state any client address. `None` if every peer is.
        let mut proxies = trusted_peers
            .iter()
            .try_fold(ClientSet::default(), |known, peer| known.with(peer, fragment));
        let mut admitted: Option<ClientSet> = None;
        for level in &target.levels {
            let policy = &level.policy;
            // With `satisfy_any`, an address list of a snippet is enough.
            let has_service = policy.auth.as_ref().is_some_and(|auth| !can_be_skipped(auth, path));
            let can_be_skipped = policy.satisfy_any && (has_snippet_lists || policy.auth.is_some() && !has_service);
            let has_login = !can_be_skipped && (policy.basic.is_some() || policy.api_key.is_some() || has_service);
            let can_list_admit = policy.satisfy_any
                && policy
                    .addresses
                    .iter()
                    .any(|(access, _)| *access == AddressAction::Allow);
            if has_required_login(level) || has_login && !can_list_admit {
                return Self::Login;
            }
            proxies = match (&policy.trusted_proxies, &policy.address_header) {
                (Some(list), _) => proxies.and_then(|known| known.with(list, fragment)),
                (None, Some(_)) => None,
                (None, None) => proxies,
            };
            let denies_others = policy.satisfy_any && has_login;
            let own = match ClientSet::default().with_allowed(policy, denies_others, fragment) {
                _ if can_be_skipped => None,
                // No address is allowed, so a trusted proxy cannot get through by stating another one.
                Some(allowed) if allowed.is_empty() => Some(allowed),
                _ => proxies
                    .clone()
                    .and_then(|proxies| proxies.with_allowed(policy, denies_others, fragment)),
            };
            admitted = match (admitted, own) {
                (Some(outer), Some(own)) => Some(outer.intersection(own)),
                (outer, own) => outer.or(own),
            };
        }
        admitted.map_or(Self::None, |clients| Self::Networks(clients.into_texts()))
    }
}

/// Returns whether the level has a login that `satisfy_any` does not affect.
fn has_required_login(level: &PolicyLevel) -> bool {
    let mut logins = level
        .checks
        .iter()
        .filter(|check| ["jwt", "oidc", "jwt-or-oidc"].contains(&&*check.name));
    logins.any(|check| !check.is_optional)
        || level
            .policy
            .certificate
            .as_ref()
            .is_some_and(|certificate| certificate.required)
}

/// Returns whether a request can pass without the service, by its path or by the `return` of a snippet.
fn can_be_skipped(auth: &ExternalAuth, path: &str) -> bool {
    auth.exempt
        .iter()
        .any(|exempt| exempt.starts_with(path) || path.starts_with(exempt))
        || auth.block.iter().any(|block| any_block(block, &admits))
}

fn admits(block: &Block) -> bool {
    block
        .rules
        .iter()
        .any(|rule| matches!(rule, Rule::Return { status: 200..300, .. }))
}

fn has_address_list(block: &Block) -> bool {
    any_block(block, &|block| !block.access.is_empty())
}

/// Returns whether a block, or one inside it, passes a test.
fn any_block(block: &Block, test: &dyn Fn(&Block) -> bool) -> bool {
    let conditional = block.rules.iter().filter_map(|rule| match rule {
        Rule::If { block, .. } => Some(&**block),
        _ => None,
    });
    let mut inner = conditional.chain(block.locations.iter().map(|location| &location.block));
    test(block) || inner.any(|block| any_block(block, test))
}

// === impl ClientSet ===

impl ClientSet {
    /// Adds the clients that the address lists of a policy admit. Returns `None` if they may be all.
    fn with_allowed(mut self, policy: &Policy, denies_others: bool, fragment: FragmentReader<'_>) -> Option<Self> {
        for (access, list) in &policy.addresses {
            match (access, ListReference::parse(list)) {
                (AddressAction::Allow, _) => self = self.with(list, fragment)?,
                (AddressAction::Deny, None) if list == "all" => return Some(self),
                (AddressAction::Deny, Some(outside)) if outside.is_inverted => {
                    return self.with(
                        &ListReference {
                            is_inverted: false,
                            ..outside
                        }
                        .to_string(),
                        fragment,
                    );
                }
                (AddressAction::Deny, _) => {}
            }
        }
        denies_others.then_some(self)
    }

    /// Adds a list. Returns `None` if the result may have all addresses of a family.
    fn with(mut self, list: &str, fragment: FragmentReader<'_>) -> Option<Self> {
        match ListReference::parse(list) {
            None => self
                .networks
                .extend(list.split(',').map(parse_network).collect::<Option<Vec<_>>>()?),
            Some(reference) if reference.is_inverted => return None,
            Some(reference) => match AddressPage::parse(&fragment(reference.digest)?)?.networks() {
                Some(networks) => self
                    .networks
                    .extend(networks.iter().filter_map(|text| parse_network(text))),
                None if may_span_a_family(reference.digest, fragment) => return None,
                None => drop(self.stored_lists.insert(list.to_owned())),
            },
        }
        self.networks = IpNet::aggregate(&self.networks);
        self.networks
            .iter()
            .all(|network| network.prefix_len() > 0)
            .then_some(self)
    }

    fn is_empty(&self) -> bool {
        self.networks.is_empty() && self.stored_lists.is_empty()
    }

    fn intersection(self, other: Self) -> Self {
        // Either side is an upper bound, and the networks of a stored list are unknown.
        if !other.stored_lists.is_empty() {
            return self;
        }
        if !self.stored_lists.is_empty() {
            return other;
        }
        let within = |inner: &Self, outer: &Self| -> Vec<IpNet> {
            let is_inside = |network: &&IpNet| outer.networks.iter().any(|wider| wider.contains(*network));
            inner.networks.iter().filter(is_inside).copied().collect()
        };
        let networks = IpNet::aggregate(&[within(&self, &other), within(&other, &self)].concat());
        Self {
            networks,
            stored_lists: BTreeSet::new(),
        }
    }

    fn into_texts(self) -> Vec<String> {
        self.networks
            .iter()
            .map(IpNet::to_string)
            .chain(self.stored_lists)
            .collect()
    }
}

/// Returns whether a stored list has both the first and the last address of IPv4 or of IPv6.
fn may_span_a_family(digest: &str, fragment: FragmentReader<'_>) -> bool {
    let families: [[IpAddr; 2]; 2] = [
        [Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::BROADCAST.into()],
        [Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::from_bits(u128::MAX).into()],
    ];
    families
        .iter()
        .any(|ends| ends.iter().all(|end| may_include(digest, *end, fragment)))
}

fn may_include(digest: &str, address: IpAddr, fragment: FragmentReader<'_>) -> bool {
    let mut digest = digest.to_owned();
    for _ in 0..AddressPage::MAX_DEPTH {
        let Some(page) = fragment(&digest).and_then(|text| AddressPage::parse(&text)) else {
            break;
        };
        match page.find(address) {
            PageResult::Included => break,
            PageResult::Excluded => return false,
            PageResult::Next(next) => next.clone_into(&mut digest),
        }
    }
    true
}
