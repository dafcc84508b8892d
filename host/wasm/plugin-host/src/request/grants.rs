//! What a configured request handler may use, and the host functions of `secrets` and `http`.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use haptic_request_api::{CheckError, Effects, Grants, Headers, Response};
use wasmtime::{
    StoreContextMut,
    component::{ComponentNamedList, Lift, Linker, LinkerInstance, Lower},
};

use crate::{
    call::Call,
    report::printable,
    request::{DataFiles, PolicyState, abi, decision::validate_field, effects, storage, trial::Usage},
};

/// The HTTP client of one policy.
pub trait HttpCaller: Send + Sync {
    /// Sends a request, and blocks until the response or the deadline. Must reject every URL that is not granted. The
    /// plugin sees the error's text.
    fn call(
        &self,
        method: &str,
        url: &str,
        headers: &Headers,
        body: Vec<u8>,
        deadline: Instant,
    ) -> Result<Response, CheckError>;
}

/// The grants of a configured request handler. All other instances have none.
pub(crate) struct GrantedServices {
    pub(super) grants: Grants,
    pub(super) secrets: Arc<BTreeMap<String, String>>,
    pub(super) http: Arc<dyn HttpCaller>,
    pub(super) state: Arc<dyn PolicyState>,
    pub(super) data: DataFiles,
    pub(super) phase: Phase,
    /// The effects of the current call so far.
    pub(super) effects: Effects,
    pub(super) usage: Usage,
    /// The deadline of the current request.
    pub(super) deadline: Instant,
    /// Whether an HTTP call of the current request failed at the deadline.
    pub(super) has_timed_out: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Request,
    Response,
}

/// The client of a plugin without granted URLs.
pub(super) struct NoHttp;

/// The length of `NAMESPACE/NAME/KEY` at most.
const MAX_SECRET_NAME_BYTES: usize = 571;
const NO_URLS: &str = "no URL is granted; list it in `spec.request.grants.urls` of the HAProxyPlugin";

/// Adds the interfaces of request handlers to the linker.
pub(crate) fn link(linker: &mut Linker<Call>) -> wasmtime::Result<()> {
    let get = |mut store: StoreContextMut<'_, Call>, (name,): (String,)| {
        Ok((store
            .data_mut()
            .granted
            .as_mut()
            .and_then(|granted| granted.secret(&name)),))
    };
    let send = |mut store: StoreContextMut<'_, Call>,
                (method, url, headers, body): (String, String, Headers, Vec<u8>)| {
        Ok((match &mut store.data_mut().granted {
            Some(granted) => granted.send(&method, &url, &abi::with_lower_case_names(headers), body),
            None => Err("HTTP calls are only possible while a request is handled".to_owned()),
        },))
    };
    linker.instance("haptic:plugin/secrets@1.2.0")?.func_wrap("get", get)?;
    linker.instance("haptic:plugin/http@1.2.0")?.func_wrap("send", send)?;
    effects::link(linker)?;
    storage::link(linker)
}

/// Defines a function that fails until the instance is configured.
pub(super) fn define<Arguments: ComponentNamedList + Lift + 'static, Output: Lower + 'static>(
    interface: &mut LinkerInstance<'_, Call>,
    name: &str,
    function: fn(&mut GrantedServices, Arguments) -> Result<Output, String>,
) -> wasmtime::Result<()> {
    interface.func_wrap(
        name,
        move |mut store: StoreContextMut<'_, Call>, arguments: Arguments| {
            let granted = store.data_mut().granted.as_mut();
            let granted = granted.ok_or_else(|| "this is only possible while a request is handled".to_owned());
            Ok((granted.and_then(|granted| function(granted, arguments)),))
        },
    )
}

pub(super) fn require(is_granted: bool, grant: &str) -> Result<(), String> {
    let message =
        || format!("the plugin lacks the grant `{grant}`; set it in `spec.request.grants` of the HAProxyPlugin");
    is_granted.then_some(()).ok_or_else(message)
}

// === impl GrantedServices ===

impl GrantedServices {
    /// Like [`require`], for a grant that a plugin can hardly do without. A trial reports its absence.
    pub(super) fn need(&mut self, is_granted: bool, grant: &str) -> Result<(), String> {
        require(is_granted, grant).map_err(|denial| self.usage.deny(denial))
    }

    fn secret(&mut self, name: &str) -> Option<Vec<u8>> {
        // A check's file is JSON, so it has other bytes than text in Base64. No key of a Secret has a colon.
        let binary = || STANDARD.decode(self.secrets.get(&format!("{name}:base64"))?).ok();
        let value = self
            .secrets
            .get(name)
            .map(|text| text.as_bytes().to_vec())
            .or_else(binary);
        if value.is_none() {
            self.usage.missing_secret = Some(printable(name, MAX_SECRET_NAME_BYTES));
        }
        value
    }

    fn send(&mut self, method: &str, url: &str, headers: &Headers, body: Vec<u8>) -> Result<abi::Response, String> {
        if self.grants.urls.is_empty() {
            return Err(self.usage.deny(NO_URLS.to_owned()));
        }
        self.usage.has_sent = true;
        // With its own `host`, a plugin could reach other sites behind a granted address.
        for (name, value) in headers {
            validate_field(name, value).map_err(|error| error.to_string())?;
        }
        let result = if Instant::now() < self.deadline {
            self.http
                .call(method, url, headers, body, self.deadline)
                .map_err(|error| error.to_string())
        } else {
            Err("the request's deadline has passed".to_owned())
        };
        self.has_timed_out |= result.is_err() && Instant::now() >= self.deadline;
        result.map(|Response { status, headers, body }| abi::Response { status, headers, body })
    }
}

// === impl NoHttp ===

impl HttpCaller for NoHttp {
    fn call(&self, _: &str, _: &str, _: &Headers, _: Vec<u8>, _: Instant) -> Result<Response, CheckError> {
        Err(CheckError::Unavailable(NO_URLS.to_owned()))
    }
}
