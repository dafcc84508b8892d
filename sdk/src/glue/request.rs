//! The adapters of a request handler.

use std::cell::{OnceCell, RefCell};

use super::{error, parse_config, unconfigured};
use crate::{
    Decision, Edits, HeaderEdit, PluginError, Request, RequestHandler, Response, ResponseHead,
    bindings::request::exports::haptic::plugin::{request_handler as contract, response_handler},
};

/// Creates this instance's handler from its JSON config and settings.
pub fn configure<T: RequestHandler>(plugin: &OnceCell<RefCell<T>>, config: &str, settings: &str) -> Result<(), String> {
    super::initialize(plugin, || create(config, settings).map(RefCell::new))
}

pub(crate) fn create<T: RequestHandler>(config: &str, settings: &str) -> Result<T, String> {
    T::new(parse_config(config)?, parse_config(settings)?)
}

pub fn handle<T: RequestHandler>(
    plugin: &OnceCell<RefCell<T>>,
    request: contract::Request,
) -> Result<contract::Decision, contract::PluginError> {
    let plugin = plugin.get().ok_or_else(unconfigured)?;
    parse(request)
        .and_then(|request| plugin.borrow_mut().handle(&request))
        .map(decision)
        .map_err(error)
}

pub fn has_response_phase<T: RequestHandler>(plugin: &OnceCell<RefCell<T>>) -> bool {
    plugin.get().is_some_and(|plugin| plugin.borrow().has_response_phase())
}

pub fn handle_response<T: RequestHandler>(
    plugin: &OnceCell<RefCell<T>>,
    response: response_handler::ResponseHead,
) -> Result<contract::Decision, contract::PluginError> {
    let plugin = plugin.get().ok_or_else(unconfigured)?;
    let response_handler::ResponseHead {
        status,
        headers,
        context,
        method,
        scheme,
        authority,
        target,
        client,
        route,
    } = response;
    let request = contract::Request {
        method,
        scheme,
        authority,
        target,
        client,
        route,
        headers: Vec::new(),
        body: Vec::new(),
        body_complete: false,
        claims: None,
    };
    let response = ResponseHead {
        status,
        headers,
        context,
        request: parse(request).map_err(error)?,
    };
    plugin
        .borrow_mut()
        .handle_response(&response)
        .map(decision)
        .map_err(error)
}

fn parse(request: contract::Request) -> Result<Request, PluginError> {
    let contract::Request {
        method,
        scheme,
        authority,
        target,
        headers,
        client,
        route,
        body,
        body_complete,
        claims,
    } = request;
    let client = client
        .parse()
        .map_err(|_| PluginError::new("the client's address is invalid"))?;
    let claims = claims.as_deref().map(serde_json::from_str).transpose();
    let claims = claims.map_err(|_| PluginError::new("the claims are not a JSON object"))?;
    let is_body_complete = body_complete;
    Ok(Request {
        method,
        scheme,
        authority,
        target,
        headers,
        client,
        route,
        body,
        is_body_complete,
        claims,
    })
}

fn decision(decision: Decision) -> contract::Decision {
    let edits = |edits: Vec<HeaderEdit>| edits.into_iter().map(edit).collect();
    match decision {
        Decision::Continue(Edits { request, response }) => contract::Decision::Continue(contract::Edits {
            request: edits(request),
            response: edits(response),
        }),
        Decision::Respond(Response { status, headers, body }) => {
            contract::Decision::Respond(contract::Response { status, headers, body })
        }
    }
}

fn edit(edit: HeaderEdit) -> contract::HeaderEdit {
    match edit {
        HeaderEdit::Set(name, value) => contract::HeaderEdit::Set((name, value)),
        HeaderEdit::Add(name, value) => contract::HeaderEdit::Add((name, value)),
        HeaderEdit::Remove(name) => contract::HeaderEdit::Remove(name),
    }
}
