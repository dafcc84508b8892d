//! Verifies the HMAC signatures of webhooks in the forms of GitHub and Stripe, and rejects replays.

mod delivery;
#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime};

use haptic_plugin_sdk::{
    Decision, NoConfig, PluginError, Request, RequestHandler, Response, ResponseHead, count, secret, set_context, state,
};
use hmac::{Hmac, KeyInit as _, Mac as _};
use schemars::JsonSchema;
use serde::Deserialize;
use sha2::Sha256;

use crate::delivery::{Delivery, DeliveryVerdict, Receiver};

/// A delivery is remembered for twice the window, and state lives for at most a day.
const MAX_WINDOW: Duration = Duration::from_hours(6);
/// The route of the request with which the controller tests a handler.
const TRIAL_ROUTE: &str = "haptic:trial";

pub struct WebhookSignature {
    format: SignatureFormat,
    secret: String,
    window: Duration,
    receiver: Receiver,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SignatureSettings {
    /// The sender: `github` or `stripe`.
    format: String,
    /// `NAME/KEY` of a granted Secret.
    secret: String,
    /// The time within which a repeated delivery is rejected.
    window: Option<String>,
    #[serde(default)]
    receiver: Receiver,
}

#[derive(Clone, Copy)]
enum SignatureFormat {
    /// `X-Hub-Signature-256: sha256=HEX` over the body.
    GitHub,
    /// `Stripe-Signature: t=SECONDS,v1=HEX,…` over `SECONDS.BODY`.
    Stripe,
}

/// The content of a signature header.
struct Signatures<'a> {
    timestamp: Option<&'a str>,
    /// Stripe sends several while a secret is being rotated.
    candidates: Vec<&'a str>,
}

haptic_plugin_sdk::export! { request: WebhookSignature }
haptic_plugin_sdk::schemas! { config: NoConfig, settings: SignatureSettings }

impl RequestHandler for WebhookSignature {
    type Config = NoConfig;
    type Settings = SignatureSettings;

    fn new(_: NoConfig, settings: SignatureSettings) -> Result<Self, String> {
        let SignatureSettings {
            format,
            secret,
            window,
            receiver,
        } = settings;
        let format = match format.to_ascii_lowercase().as_str() {
            "github" => SignatureFormat::GitHub,
            "stripe" => SignatureFormat::Stripe,
            _ => return Err("`format` must be `github` or `stripe`".to_owned()),
        };
        if !secret.contains('/') {
            return Err("`secret` must be NAME/KEY of a granted Secret, such as `webhooks/github`".to_owned());
        }
        let window = values::duration(window.as_deref().unwrap_or("5m"));
        let window = window.filter(|window| (Duration::from_secs(1)..=MAX_WINDOW).contains(window));
        let window = window.ok_or("`window` must be a duration from 1s to 6h, such as `5m`")?;
        Ok(Self {
            format,
            secret,
            window,
            receiver,
        })
    }

    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        if request.route == TRIAL_ROUTE {
            self.check_grants(request)?;
        }
        if !request.is_body_complete {
            return Ok(reject(413, "too_large", "the body is too large to verify"));
        }
        let Some(Signatures { timestamp, candidates }) = self.format.read(request) else {
            return Ok(reject(401, "missing", "the signature is missing or malformed"));
        };
        let mut mac = self.mac()?;
        timestamp.inspect(|timestamp| mac.update(format!("{timestamp}.").as_bytes()));
        mac.update(&request.body);
        let is_valid =
            |hex: &&str| hex::decode(hex).is_ok_and(|signature| mac.clone().verify_slice(&signature).is_ok());
        if !candidates.iter().any(is_valid) {
            return Ok(reject(401, "invalid", "the signature is invalid"));
        }
        if let Some(timestamp) = timestamp
            && !self.is_recent(timestamp)?
        {
            return Ok(reject(401, "expired", "the signature's time is outside the window"));
        }
        // The key is the computed signature, because a client could spell its own in another way.
        let signature = hex::encode(mac.finalize().into_bytes());
        let receiver = match self.format {
            SignatureFormat::GitHub => self.receiver.identify(request),
            // Each endpoint has its own secret.
            SignatureFormat::Stripe => String::new(),
        };
        if Delivery::is_known_above(&signature, &receiver)? {
            return Ok(reject(409, "replayed", "this delivery has been received before"));
        }
        let delivery = Delivery::new(&signature, &receiver);
        match delivery.begin(self.memory())? {
            DeliveryVerdict::Admitted => {}
            DeliveryVerdict::Replayed => return Ok(reject(409, "replayed", "this delivery has been received before")),
            DeliveryVerdict::TooMany => return Ok(reject(409, "replayed", "this delivery is still being processed")),
        }
        set_context(delivery.key())?;
        report("valid");
        Ok(Decision::UNCHANGED)
    }

    fn has_response_phase(&self) -> bool {
        true
    }

    fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        if let Some(delivery) = Delivery::from_key(&response.context) {
            if (200..300).contains(&response.status) {
                delivery.accept(self.memory());
            } else {
                delivery.cancel(self.memory());
            }
        }
        Ok(Decision::UNCHANGED)
    }
}

impl WebhookSignature {
    /// Uses everything that a signed delivery needs, because the trial has no signature.
    fn check_grants(&self, trial: &Request) -> Result<(), PluginError> {
        if !trial.is_body_complete {
            return Err(PluginError::new(
                "unusable: the plugin gets no body; set `spec.request.bodyBytes` of the HAProxyPlugin",
            ));
        }
        self.mac()?;
        if matches!(self.format, SignatureFormat::Stripe) {
            now()?;
        }
        state::get(TRIAL_ROUTE).map(drop)
    }

    /// Returns how long a delivery is remembered. One from a clock that is ahead stays valid for twice the window.
    fn memory(&self) -> Duration {
        match self.format {
            SignatureFormat::GitHub => self.window,
            SignatureFormat::Stripe => self.window * 2 + Duration::from_secs(1),
        }
    }

    fn mac(&self) -> Result<Hmac<Sha256>, PluginError> {
        let content = secret(&self.secret).unwrap_or_default();
        let key = str::from_utf8(&content).map_or(&content[..], |text| values::file_content(text).as_bytes());
        let mac = Hmac::new_from_slice(key).ok().filter(|_| !key.is_empty());
        mac.ok_or_else(|| {
            PluginError::new(format!(
                "unusable: the Secret value `{}` is missing, empty or not granted; create it, and list the Secret in \
                 `spec.request.grants.secrets` of the HAProxyPlugin",
                self.secret
            ))
        })
    }

    fn is_recent(&self, timestamp: &str) -> Result<bool, PluginError> {
        let now = now()?;
        Ok(timestamp
            .parse()
            .is_ok_and(|time: u64| time.abs_diff(now.as_secs()) <= self.window.as_secs()))
    }
}

impl SignatureFormat {
    fn read(self, request: &Request) -> Option<Signatures<'_>> {
        Some(match self {
            Self::GitHub => {
                let signature = request.header("x-hub-signature-256")?.strip_prefix("sha256=")?;
                Signatures {
                    timestamp: None,
                    candidates: vec![signature],
                }
            }
            Self::Stripe => {
                let items = request.header("stripe-signature")?.split(',').map(str::trim);
                let timestamp = items.clone().find_map(|item| item.strip_prefix("t="))?;
                Signatures {
                    timestamp: Some(timestamp),
                    candidates: items.filter_map(|item| item.strip_prefix("v1=")).collect(),
                }
            }
        })
    }
}

fn now() -> Result<Duration, PluginError> {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .ok()
        .filter(|now| !now.is_zero())
        .ok_or_else(|| {
            PluginError::new(
                "unusable: the plugin lacks the grant `clock`; set it in `spec.request.grants` of the HAProxyPlugin",
            )
        })
}

fn reject(status: u16, result: &str, reason: &str) -> Decision {
    report(result);
    Response::new(status).with_body(format!("{reason}\n")).into()
}

fn report(result: &str) {
    // The grant for counters is optional.
    let _ = count("signatures", result, 1);
}
