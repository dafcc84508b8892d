//! Runs a request handler locally, with Secrets and HTTP responses that the test supplies.

use std::{cell::RefCell, collections::BTreeMap, net::Ipv4Addr, rc::Rc};

use serde_json::Value;

use crate::{Decision, HttpRequest, PluginError, Request, RequestHandler, Response, ResponseHead, glue};

/// One instance of a request handler. Its state never expires. Only haptic enforces grants and limits, so also run
/// `haptic plugin test`.
pub struct Handler<H> {
    plugin: H,
    grants: Rc<RefCell<Grants>>,
}

type Server = Box<dyn FnMut(&HttpRequest) -> Result<Response, String>>;

#[derive(Default)]
pub(crate) struct Grants {
    secrets: BTreeMap<String, Vec<u8>>,
    server: Option<Server>,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) state: BTreeMap<String, Vec<u8>>,
    pub(crate) data: BTreeMap<String, Vec<u8>>,
    pub(crate) effects: Vec<String>,
    pub(crate) context: Vec<u8>,
}

thread_local! {
    /// The grants of the handler that is handling a request.
    static CURRENT: RefCell<Rc<RefCell<Grants>>> = RefCell::default();
}

/// Creates a request from 192.0.2.1 on the route `test`, with a `host` header and an empty body.
///
/// # Panics
///
/// Panics if `url` is not absolute.
pub fn request(method: &str, url: &str) -> Request {
    let (scheme, rest) = url.split_once("://").expect("the URL starts with a scheme");
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    Request {
        method: method.to_owned(),
        scheme: scheme.to_owned(),
        authority: authority.to_owned(),
        target: if target.starts_with('/') {
            target.to_owned()
        } else {
            format!("/{target}")
        },
        headers: vec![("host".to_owned(), authority.into())],
        client: Ipv4Addr::new(192, 0, 2, 1).into(),
        route: "test".to_owned(),
        body: Vec::new(),
        is_body_complete: true,
        claims: None,
    }
}

/// Creates the input of the response phase, without headers or a context.
pub fn response(request: &Request, status: u16) -> ResponseHead {
    let request = Request {
        headers: Vec::new(),
        body: Vec::new(),
        is_body_complete: false,
        claims: None,
        ..request.clone()
    };
    ResponseHead {
        status,
        headers: Vec::new(),
        context: Vec::new(),
        request,
    }
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn with_grants<T>(call: impl FnOnce(&mut Grants) -> T) -> T {
    CURRENT.with_borrow(|grants| call(&mut grants.borrow_mut()))
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn secret(name: &str) -> Option<Vec<u8>> {
    CURRENT.with_borrow(|grants| grants.borrow().secrets.get(name).cloned())
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn send(request: &HttpRequest) -> Result<Response, String> {
    CURRENT.with_borrow(|grants| match &mut grants.borrow_mut().server {
        Some(server) => server(request),
        None => Err("no URL is granted; list it in `spec.request.grants.urls` of the HAProxyPlugin".to_owned()),
    })
}

// === impl Handler ===

impl<H: RequestHandler> Handler<H> {
    /// Creates the handler without grants. `null` is passed as `{}`. The error is the plugin's message.
    pub fn new(config: Value, settings: Value) -> Result<Self, String> {
        let text = |value: Value| {
            if value.is_null() {
                "{}".to_owned()
            } else {
                value.to_string()
            }
        };
        Ok(Self {
            plugin: glue::request::create(&text(config), &text(settings))?,
            grants: Rc::default(),
        })
    }

    /// Grants one value of a Secret. `name` is `NAME/KEY`.
    #[must_use]
    pub fn with_secret(self, name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        self.grants.borrow_mut().secrets.insert(name.into(), value.into());
        self
    }

    /// Grants all URLs, and lets `server` respond to the plugin's HTTP calls.
    #[must_use]
    pub fn with_http(self, server: impl FnMut(&HttpRequest) -> Result<Response, String> + 'static) -> Self {
        self.grants.borrow_mut().server = Some(Box::new(server));
        self
    }

    /// Gives the plugin a data file.
    #[must_use]
    pub fn with_data(self, name: impl Into<String>, content: impl Into<Vec<u8>>) -> Self {
        self.grants.borrow_mut().data.insert(name.into(), content.into());
        self
    }

    /// Handles one request.
    pub fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
        self.call(|plugin| plugin.handle(request))
    }

    /// Handles one response. Fails if the plugin has no response phase.
    pub fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        if !self.plugin.has_response_phase() {
            return Err(PluginError::new(
                "the plugin has no response phase; implement `has_response_phase`",
            ));
        }
        self.call(|plugin| plugin.handle_response(response))
    }

    /// Returns the effects of the last call as the lines of a case, such as `path: /new`.
    pub fn effects(&self) -> Vec<String> {
        self.grants.borrow().effects.clone()
    }

    /// Returns the bytes that the last call has kept for [`ResponseHead::context`].
    pub fn context(&self) -> Vec<u8> {
        self.grants.borrow().context.clone()
    }

    fn discard_effects(&self) {
        let mut grants = self.grants.borrow_mut();
        grants.effects.clear();
        grants.context.clear();
    }

    fn call(&mut self, call: impl FnOnce(&mut H) -> Result<Decision, PluginError>) -> Result<Decision, PluginError> {
        self.discard_effects();
        CURRENT.set(Rc::clone(&self.grants));
        let result = call(&mut self.plugin);
        CURRENT.take();
        if result.is_err() {
            self.discard_effects();
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NoConfig;

    /// Sends a Secret to a server, and returns the server's response.
    struct Relay;

    impl RequestHandler for Relay {
        type Config = NoConfig;
        type Settings = NoConfig;

        fn new(_: NoConfig, _: NoConfig) -> Result<Self, String> {
            Ok(Self)
        }

        fn handle(&mut self, _: &Request) -> Result<Decision, PluginError> {
            let token = crate::secret("api/token").ok_or_else(|| PluginError::new("no token"))?;
            Ok(HttpRequest::new("POST", "https://api.example/")
                .with_body(token)
                .send()?
                .into())
        }
    }

    #[test]
    fn grants_apply_only_while_their_handler_runs() -> Result<(), String> {
        let request = request("GET", "https://shop.example");
        let mut granted = Handler::<Relay>::new(Value::Null, Value::Null)?
            .with_secret("api/token", "abc")
            .with_http(|sent| Ok(Response::new(200).with_body(sent.body.clone())));
        assert_eq!(granted.handle(&request), Ok(Response::new(200).with_body("abc").into()));
        assert_eq!(crate::secret("api/token"), None);
        let mut other = Handler::<Relay>::new(Value::Null, Value::Null)?;
        assert_eq!(other.handle(&request), Err(PluginError::new("no token")));
        assert!(other.with_secret("api/token", "abc").handle(&request).is_err());
        Ok(())
    }

    #[test]
    fn reads_the_parts_of_a_request() {
        let request = request("GET", "http://shop.example:8080?a=b?c").with_header("X-One", "1");
        assert_eq!(
            (request.authority.as_str(), request.path(), request.query()),
            ("shop.example:8080", "/", "a=b?c")
        );
        assert_eq!(request.header("x-ONE"), Some("1"));
        let request = request.with_header("x-one", "2").with_header("x-bytes", [0xff]);
        assert_eq!(
            ["x-one", "x-bytes", "x-none"].map(|name| request.header(name)),
            [None; 3]
        );
        assert_eq!(request.header_values("x-one").count(), 2);
    }
}
