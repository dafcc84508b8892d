//! Blocks a client for a while after a number of responses with 401 or 403.

mod challenge;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use exemptions::{Exemptions, Network, is_acme_challenge};
use haptic_plugin_sdk::{
    Decision, NoConfig, PluginError, Request, RequestHandler, Response, ResponseHead, count, set_log_field, state,
};
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;

/// It replaces the client's counter, so a ban needs no room in a full state.
const BANNED: &[u8] = b"banned";
const MAX_DURATION: Duration = Duration::from_hours(24);
/// One subscriber usually has a whole IPv6 network of this length.
const SUBSCRIBER_BITS: u8 = 64;

pub struct Ban {
    failures: i64,
    window: Duration,
    duration: Duration,
    statuses: Vec<u16>,
    exempt: Exemptions,
    /// How often the bans in each network have been lifted.
    lifts: Vec<(IpNet, u32)>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct BanSettings {
    /// The number of failures that bans a client.
    failures: u32,
    /// The time within which failures count.
    window: String,
    /// The length of a ban.
    duration: String,
    /// The statuses of the responses that count as failures.
    statuses: Vec<u16>,
    exempt: Exemptions,
    /// A number for each address or network. Changing it lifts the bans of those clients.
    lift: BTreeMap<Network, u32>,
}

haptic_plugin_sdk::export! { request: Ban }
haptic_plugin_sdk::schemas! { config: NoConfig, settings: BanSettings }

impl Default for BanSettings {
    fn default() -> Self {
        Self {
            failures: 10,
            window: "1m".to_owned(),
            duration: "10m".to_owned(),
            statuses: vec![401, 403],
            exempt: Exemptions::default(),
            lift: BTreeMap::new(),
        }
    }
}

impl RequestHandler for Ban {
    type Config = NoConfig;
    type Settings = BanSettings;

    fn new(_: NoConfig, settings: BanSettings) -> Result<Self, String> {
        let BanSettings {
            failures,
            window,
            duration,
            statuses,
            exempt,
            lift,
        } = settings;
        let parse = |name: &str, text: &str| {
            let duration =
                values::duration(text).filter(|duration| (Duration::from_secs(1)..=MAX_DURATION).contains(duration));
            duration.ok_or_else(|| format!("`{name}` must be a duration from 1s to 24h, such as `10m`"))
        };
        if failures == 0 {
            return Err("`failures` must be at least 1".to_owned());
        }
        if statuses.is_empty() || statuses.iter().any(|status| !(400..=599).contains(status)) {
            return Err("`statuses` must list statuses from 400 to 599, such as [401, 403]".to_owned());
        }
        Ok(Self {
            failures: failures.into(),
            window: parse("window", &window)?,
            duration: parse("duration", &duration)?,
            statuses,
            exempt,
            lifts: lift
                .into_iter()
                .map(|(Network(network), number)| (whole_clients(network), number))
                .collect(),
        })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        // The state comes first, so that the controller's trial finds a missing grant with any exemptions.
        if is_banned(&self.state_key(request))? && !self.exempt.covers(request) {
            return Ok(block());
        }
        challenge::note_credentials(request)?;
        Ok(Decision::UNCHANGED)
    }

    fn has_response_phase(&self) -> bool {
        true
    }

    fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        if !self.statuses.contains(&response.status) || self.exempt.covers(&response.request) {
            return Ok(Decision::UNCHANGED);
        }
        let key = self.state_key(&response.request);
        if challenge::is_challenge(response) {
            return Ok(if is_banned(&key)? { block() } else { Decision::UNCHANGED });
        }
        match state::increment(&key, 1, self.window) {
            Ok(failures) if failures >= self.failures => {
                state::set(&key, BANNED, self.duration)?;
                report("banned");
            }
            Ok(_) => {}
            // A password is checked before any plugin. A banned client must not learn from a 401 that it was wrong.
            Err(_) if is_banned(&key)? => return Ok(block()),
            // A flood from many addresses must not fail the responses to everyone else.
            Err(_) => report("uncounted"),
        }
        Ok(Decision::UNCHANGED)
    }
}

impl Ban {
    fn state_key(&self, request: &Request) -> String {
        let mut key = match request.client {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("{:016x}", address.to_bits() >> SUBSCRIBER_BITS),
        };
        // Another key lifts a ban in all pods at once, and the old entry expires.
        let lifts = self
            .lifts
            .iter()
            .filter(|(network, _)| network.contains(&request.client));
        let lifts: u64 = lifts.map(|(_, number)| u64::from(*number)).sum();
        if lifts > 0 {
            key.push_str(&format!("/{lifts}"));
        }
        // Challenges have their own count instead of none, because a password may cover their path too.
        if is_acme_challenge(request) {
            key.push_str("/acme");
        }
        key
    }
}

/// Widens a part of an IPv6 client's network to all of it.
fn whole_clients(network: IpNet) -> IpNet {
    IpNet::new(network.addr(), network.prefix_len().min(SUBSCRIBER_BITS)).unwrap_or(network)
}

fn is_banned(key: &str) -> Result<bool, PluginError> {
    Ok(state::get(key)?.as_deref() == Some(BANNED))
}

fn block() -> Decision {
    // The grants for the log and for counters are optional.
    let _ = set_log_field("ban", "blocked");
    let response = Response::new(403).with_header("cache-control", "no-store");
    response.with_body("too many failed attempts; try again later\n").into()
}

fn report(event: &str) {
    let _ = (count(event, "", 1), set_log_field("ban", event));
}
