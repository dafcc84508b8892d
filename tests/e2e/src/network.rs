use std::{
    net::{Ipv4Addr, TcpListener},
    process,
    sync::atomic::{AtomicU32, Ordering},
};

use anyhow::{Context, Result};

/// 256 loopback addresses reserved for one test, so that tests can run in parallel on fixed ports.
pub struct Network {
    prefix: [u8; 3],
    /// Stays bound while the network is in use, so that other tests skip this prefix.
    _claim: TcpListener,
}

/// Outside the ephemeral port range, and distinct from the shop's ports.
const CLAIM_PORT: u16 = 7007;

// === impl Network ===

impl Network {
    pub fn claim() -> Result<Self> {
        // Prefixes range from 127.64.0 to 127.191.255. The search starts at an offset derived from the PID, so that
        // concurrent runs rarely collide. Each claim starts one further, because a released network may still have open
        // sockets.
        static CLAIMS: AtomicU32 = AtomicU32::new(0);
        let claims = CLAIMS.fetch_add(1, Ordering::Relaxed);
        let begin = process::id().wrapping_mul(37).wrapping_add(claims) % 0x8000;
        for step in 0..0x8000 {
            let number = (begin + step) % 0x8000;
            let [_, _, high, low] = number.to_be_bytes();
            let prefix = [127, 64 + high, low];
            let claim = Ipv4Addr::new(prefix[0], prefix[1], prefix[2], 254);
            if let Ok(listener) = TcpListener::bind((claim, CLAIM_PORT)) {
                return Ok(Self {
                    prefix,
                    _claim: listener,
                });
            }
        }
        None.context("no loopback network is free: other tests hold all of 127.64.0.0 to 127.191.255.0")
    }

    pub fn address(&self, last: u8) -> Ipv4Addr {
        let [a, b, c] = self.prefix;
        Ipv4Addr::new(a, b, c, last)
    }

    /// Returns the first three octets with a trailing dot, e.g. `127.64.9.`.
    pub fn prefix(&self) -> String {
        let [a, b, c] = self.prefix;
        format!("{a}.{b}.{c}.")
    }
}
