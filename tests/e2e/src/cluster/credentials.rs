//! The mTLS identities of the controller and the agents, and the Secrets that hold them.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::{Authority, Issued, Subject};

/// A CA and both identities, equivalent to those that `tests/tools/cluster-certificates.sh` creates.
pub struct Credentials {
    pub authority: Authority,
    pub controller: Issued,
    pub agent: Issued,
}

// === impl Credentials ===

impl Credentials {
    pub fn issue() -> Result<Self> {
        let authority = Authority::new("haptic").context("create a CA")?;
        let controller = authority
            .issue(&Subject::controller())
            .context("issue the controller certificate")?;
        let agent = authority
            .issue(&Subject::agent())
            .context("issue the agent certificate")?;
        Ok(Self {
            authority,
            controller,
            agent,
        })
    }

    /// Issues a new controller certificate from the same CA and returns it as Secret data.
    pub fn reissue_controller(&self) -> Result<Value> {
        let pair = self
            .authority
            .issue(&Subject::controller())
            .context("issue the controller certificate")?;
        Ok(json!({ "tls.crt": pair.certificate, "tls.key": pair.key, "ca.crt": self.authority.pem() }))
    }

    /// Returns the two Secrets that the example needs.
    pub fn secrets(&self) -> [Value; 2] {
        [("haptic-credentials", &self.controller), ("haptic-agent", &self.agent)].map(|(name, pair)| {
            json!({
                "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
                "metadata": { "name": name, "namespace": "haptic" },
                "stringData": { "tls.crt": pair.certificate, "tls.key": pair.key, "ca.crt": self.authority.pem() },
            })
        })
    }
}
