//! The types of `request.wit` and `response.wit`, written by hand so that a call borrows the request instead of copying it.

use haptic_request_api::Headers;
use wasmtime::{
    Store,
    component::{ComponentExportIndex, ComponentType, Instance, InstancePre, Lift, Lower, TypedFunc},
};

use crate::{call::Call, v1::types::PluginError};

const INTERFACE: &str = "haptic:plugin/request-handler@1.2.0";
const RESPONSE_INTERFACE: &str = "haptic:plugin/response-handler@1.2.0";

// The lifetime only names the types. Each call shortens it, because `TypedFunc` is covariant.
pub(super) type Configure<'a> = TypedFunc<(&'a str, &'a str), (Result<(), String>,)>;
pub(super) type Handle<'a> = TypedFunc<(AbiRequest<'a>,), (Result<Decision, PluginError>,)>;
pub(super) type HandleResponse<'a> = TypedFunc<(ResponseHead<'a>,), (Result<Decision, PluginError>,)>;

/// The functions of one instance.
pub(super) struct Exports {
    pub(super) configure: Configure<'static>,
    pub(super) handle: Handle<'static>,
    pub(super) response: Option<ResponseExports>,
}

pub(super) struct ResponseExports {
    pub(super) is_enabled: TypedFunc<(), (bool,)>,
    pub(super) handle: HandleResponse<'static>,
}

/// The export indices of the contract's functions.
#[derive(Clone, Copy)]
pub(crate) struct HandlerIndices {
    configure: ComponentExportIndex,
    handle: ComponentExportIndex,
    /// `is-enabled` and `handle-response`.
    response: Option<[ComponentExportIndex; 2]>,
}

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct ResponseHead<'a> {
    pub(super) status: u16,
    pub(super) headers: &'a [(String, Vec<u8>)],
    pub(super) context: &'a [u8],
    pub(super) method: &'a str,
    pub(super) scheme: &'a str,
    pub(super) authority: &'a str,
    pub(super) target: &'a str,
    pub(super) client: &'a str,
    pub(super) route: &'a str,
}

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct AbiRequest<'a> {
    pub(super) method: &'a str,
    pub(super) scheme: &'a str,
    pub(super) authority: &'a str,
    pub(super) target: &'a str,
    pub(super) headers: &'a [(String, Vec<u8>)],
    pub(super) client: &'a str,
    pub(super) route: &'a str,
    pub(super) body: &'a [u8],
    #[component(name = "body-complete")]
    pub(super) body_complete: bool,
    pub(super) claims: Option<&'a str>,
}

#[derive(ComponentType, Lift)]
#[component(variant)]
pub(super) enum Decision {
    #[component(name = "continue")]
    Continue(Edits),
    #[component(name = "respond")]
    Respond(Response),
}

#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct Edits {
    request: Vec<HeaderEdit>,
    response: Vec<HeaderEdit>,
}

#[derive(ComponentType, Lift)]
#[component(variant)]
pub(super) enum HeaderEdit {
    #[component(name = "set")]
    Set((String, Vec<u8>)),
    #[component(name = "add")]
    Add((String, Vec<u8>)),
    #[component(name = "remove")]
    Remove(String),
}

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: Headers,
    pub(super) body: Vec<u8>,
}

pub(super) fn with_lower_case_names(mut headers: Headers) -> Headers {
    for (name, _) in &mut headers {
        name.make_ascii_lowercase();
    }
    headers
}

fn lower_case(mut name: String) -> String {
    name.make_ascii_lowercase();
    name
}

// === impl HandlerIndices ===

impl HandlerIndices {
    /// Finds the functions by name. [`Self::load`] checks their types.
    pub(crate) fn new(pre: &InstancePre<Call>) -> wasmtime::Result<Self> {
        let find = |within: Option<&ComponentExportIndex>, name: &str| {
            let index = pre.component().get_export_index(within, name);
            index.ok_or_else(|| wasmtime::Error::msg(format!("the request handler has no export `{name}`")))
        };
        let interface = find(None, INTERFACE)?;
        let response = match find(None, RESPONSE_INTERFACE) {
            Ok(within) => Some([
                find(Some(&within), "is-enabled")?,
                find(Some(&within), "handle-response")?,
            ]),
            Err(_) => None,
        };
        Ok(Self {
            configure: find(Some(&interface), "configure")?,
            handle: find(Some(&interface), "handle")?,
            response,
        })
    }

    pub(super) fn load(self, store: &mut Store<Call>, instance: &Instance) -> wasmtime::Result<Exports> {
        let response = match self.response {
            Some([is_enabled, handle]) => Some(ResponseExports {
                is_enabled: instance.get_typed_func(&mut *store, is_enabled)?,
                handle: instance.get_typed_func(&mut *store, handle)?,
            }),
            None => None,
        };
        let configure = instance.get_typed_func(&mut *store, self.configure)?;
        Ok(Exports {
            configure,
            handle: instance.get_typed_func(store, self.handle)?,
            response,
        })
    }

    /// Checks the types of the functions.
    pub(crate) fn check(self, store: &mut Store<Call>, instance: &Instance) -> wasmtime::Result<()> {
        self.load(store, instance).map(drop)
    }
}

// === impl Decision ===

impl From<Decision> for haptic_request_api::Decision {
    fn from(decision: Decision) -> Self {
        let convert = |edits: Vec<HeaderEdit>| edits.into_iter().map(Into::into).collect();
        match decision {
            Decision::Continue(Edits { request, response }) => Self::Continue {
                request_edits: convert(request),
                response_edits: convert(response),
                claims: None,
            },
            Decision::Respond(Response { status, headers, body }) => Self::Respond(haptic_request_api::Response {
                status,
                headers: with_lower_case_names(headers),
                body,
            }),
        }
    }
}

// === impl HeaderEdit ===

impl From<HeaderEdit> for haptic_request_api::HeaderEdit {
    fn from(edit: HeaderEdit) -> Self {
        match edit {
            HeaderEdit::Set((name, value)) => Self::Set(lower_case(name), value),
            HeaderEdit::Add((name, value)) => Self::Add(lower_case(name), value),
            HeaderEdit::Remove(name) => Self::Remove(lower_case(name)),
        }
    }
}
