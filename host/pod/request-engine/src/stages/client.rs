//! The stages that validate a request and identify it and its client.

use bstr::ByteSlice as _;

use super::{Protocol, StageExit, StageResult, StageRun};
use crate::{Action, Decision, MapName, Reason, Reply, addresses::parse_address, headers::names_https};

/// The number of trusted proxies that a request can pass.
const MAX_PROXIES: usize = 8;
const MAX_REQUEST_ID_BYTES: usize = 128;
/// The bytes that a header's name may have.
const NAME_BYTES: [bool; 256] = alphanumeric_or(b"!#$%&'*+-.^_`|~");
/// The bytes of a request ID that a log can have as they are.
const REQUEST_ID_BYTES: [bool; 256] = alphanumeric_or(b"!#$%&'()*+,-./:;<=>?@[]^_`{|}~");

impl StageRun<'_, '_> {
    /// Repeats the checks that HAProxy skips in order to admit bytes above 127 in a URL.
    pub(super) fn validate_syntax(&self) -> StageResult {
        if !self.settings.admits_raw_urls {
            return Ok(());
        }
        let request = &*self.request;
        let is_valid_url = request.url.iter().all(|byte| !matches!(byte, 0..=b' ' | b'#' | 0x7f));
        let is_valid_field =
            |(name, value): (&[u8], &[u8])| consists_of(name, &NAME_BYTES) && value.find_byte(0).is_none();
        let is_valid_message = match request.connection.protocol {
            Protocol::Http1 => matches!(request.version, "1.0" | "1.1") && request.headers.iter().all(is_valid_field),
            Protocol::Multiplexed => true,
            Protocol::Foreign => false,
        };
        if is_valid_url && is_valid_message {
            Ok(())
        } else {
            Err(StageExit::bad_request())
        }
    }

    /// Each trusted proxy appends its peer to the header, so the client is the last entry that is not trusted. The search
    /// stops at an entry that is not an address.
    pub(super) fn find_client(&mut self) -> StageResult {
        let headers = &self.request.headers;
        let variables = &mut self.request.variables;
        let mut is_trusted = |address: &str| {
            self.environment
                .lookup(MapName::TrustedProxies, address.as_bytes())
                .map(|entry| entry.is_some())
        };
        variables.is_from_trusted_proxy = self.engine.settings.has_trusted_proxies && is_trusted(&variables.client)?;

        // An earlier rule may know the scheme from the PROXY protocol.
        if variables.scheme.is_empty() {
            let forwarded = variables
                .is_from_trusted_proxy
                .then(|| headers.last_item("x-forwarded-proto"))
                .flatten();
            let is_https = forwarded
                .and_then(names_https)
                .unwrap_or(self.request.connection.is_tls);
            variables.scheme = if is_https { "https" } else { "http" }.into();
        }
        if !variables.is_from_trusted_proxy {
            return Ok(());
        }
        let entries = headers
            .items(&self.settings.client_address_header)
            .rev()
            .take(MAX_PROXIES);
        for (passed, address) in entries
            .map_while(|entry| parse_address(str::from_utf8(entry).ok()?))
            .enumerate()
        {
            if passed > 0 && !is_trusted(&variables.client)? {
                break;
            }
            variables.client = address.to_string();
        }
        Ok(())
    }

    pub(super) fn respond_to_health_check(&mut self) -> StageResult {
        let health_path = self.settings.health_path.as_bytes();
        if health_path.is_empty() || self.request.path() != health_path {
            return Ok(());
        }
        self.environment
            .note(format_args!("the path is that of the health check"));
        let reply = if self.environment.is_draining()? {
            Reply::text(Reason::HealthCheck, 503, "draining\n")
        } else {
            Reply::text(Reason::HealthCheck, 200, "ok\n")
        };
        Err(StageExit::Decided(Box::new(Decision {
            is_silent: true,
            ..Decision::new(Action::Reply(reply))
        })))
    }

    /// Keeps an incoming ID, so that a request can be traced across proxies, unless it could not be logged as it is.
    pub(super) fn identify(&mut self) {
        let request = &mut *self.request;
        let incoming = {
            let mut values = request.headers.values("x-request-id");
            values.next().filter(|_| values.next().is_none())
        };
        if let Some(id) = incoming.filter(|id| id.len() <= MAX_REQUEST_ID_BYTES && consists_of(id, &REQUEST_ID_BYTES)) {
            request.variables.request_id = id.to_vec();
            return;
        }
        if request.headers.has("x-request-id") {
            request.headers.remove("x-request-id");
        }
        request.variables.request_id = self.environment.create_request_id();
        request
            .headers
            .add_known("x-request-id", request.variables.request_id.clone());
    }
}

pub(super) fn consists_of(text: &[u8], allowed: &[bool; 256]) -> bool {
    // Without an early exit, the loop has fewer branches.
    text.iter().fold(!text.is_empty(), |is_allowed, byte| {
        is_allowed & allowed[usize::from(*byte)]
    })
}

pub(super) const fn alphanumeric_or(others: &[u8]) -> [bool; 256] {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte.is_ascii() {
        table[byte as usize] = byte.is_ascii_alphanumeric();
        byte += 1;
    }
    let mut index = 0;
    while index < others.len() {
        table[others[index] as usize] = true;
        index += 1;
    }
    table
}
