//! Limits request rates with the generic cell rate algorithm. All times are in microseconds.

use std::{mem::take, net::IpAddr};

use crate::HashMap;

const MAX_CLIENTS: usize = 10_000;
const SWEEP_INTERVAL: u64 = 60_000_000;

#[derive(Clone, Copy)]
pub struct RateLimit<'a> {
    /// The route, and the level of its policy.
    pub route: &'a str,
    pub level: usize,
    pub client: Option<IpAddr>,
    /// Pairs of the interval between two requests and the burst, as `INTERVAL:BURST,…`.
    pub rates: &'a str,
}

/// The state of all limits. Each has its own table, so one route's clients cannot evict those of another.
#[derive(Default)]
pub struct RateLimiter {
    zones: HashMap<String, RateZone>,
    swept_at: u64,
}

/// Two generations of clients, with the time at which each may send its next request. The older one is dropped when it
/// has expired, or when the newer one is full.
#[derive(Default)]
struct RateZone {
    current: HashMap<Option<IpAddr>, u64>,
    previous: HashMap<Option<IpAddr>, u64>,
    started_at: u64,
    expires_at: u64,
}

impl RateLimiter {
    /// Counts a request against all rates and returns true, unless it exceeds one of them.
    pub fn admit(
        &mut self,
        RateLimit {
            route,
            level,
            client,
            rates,
        }: RateLimit<'_>,
        now: u64,
    ) -> bool {
        if now.saturating_sub(self.swept_at) >= SWEEP_INTERVAL {
            self.swept_at = now;
            self.zones.retain(|_, zone| zone.expires_at >= now);
        }
        let mut admitted = Vec::new();
        for rate in rates.split(',') {
            let numbers = rate
                .split_once(':')
                .map(|(interval, burst)| (interval.parse::<u64>(), burst.parse()));
            let Some((Ok(interval), Ok(burst))) = numbers else {
                return false;
            };
            let name = format!("{route} {level} {rate}");
            let tolerance = interval.saturating_mul(burst);
            let zone = self.zones.entry(name.clone()).or_default();
            let lifetime = tolerance.saturating_add(interval);
            if zone.current.len() >= MAX_CLIENTS || now.saturating_sub(zone.started_at) > lifetime {
                zone.previous = take(&mut zone.current);
                zone.started_at = now;
            }
            zone.expires_at = now.saturating_add(lifetime);
            let due = zone
                .current
                .get(&client)
                .or(zone.previous.get(&client))
                .map_or(now, |due| now.max(*due));
            if due - now > tolerance {
                return false;
            }
            admitted.push((name, due.saturating_add(interval)));
        }
        for (name, due) in admitted {
            self.zones.entry(name).or_default().current.insert(client, due);
        }
        true
    }
}
