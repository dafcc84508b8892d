//! The filter `ExternalAuth`.

use crate::ingress::access::with_envoy_protocol;
use crate::translation::non_empty;
use route_model::{AccessControl, Destination, ExternalAuth, text};

use crate::gateway::route::objects::{AuthFilter, Http};

impl AuthFilter {
    pub(super) fn access_control(&self, backend: String) -> Result<AccessControl, String> {
        let Http {
            path,
            allowed_headers,
            allowed_response_headers,
        } = &self.http;
        if self.protocol != "HTTP" {
            return Err("ExternalAuth supports only the protocol HTTP".to_owned());
        }
        if self.forward_body.max_size > 0 {
            return Err("ExternalAuth cannot forward a body; remove forwardBody".to_owned());
        }
        if !path.is_empty() && !text::is_path(path, "'") {
            return Err("the path of ExternalAuth must start with / and contain only URL path characters".to_owned());
        }
        if let Some(name) = allowed_headers
            .iter()
            .chain(allowed_response_headers)
            .find(|name| !text::is_token(name))
        {
            return Err(format!("{name} is not a header name"));
        }
        let path = format!("{}$request_uri", path.trim_end_matches('/').replace('$', "$$"));
        let auth = ExternalAuth {
            destination: Destination {
                backend,
                path,
                ..Destination::default()
            },
            copy: non_empty(allowed_response_headers.clone()).or(Some(vec!["*".to_owned()])),
            ..ExternalAuth::default()
        };
        Ok(AccessControl {
            auth: Some(with_envoy_protocol(auth, allowed_headers)),
            ..AccessControl::default()
        })
    }
}
