//! The options for headers and CORS.

#[doc(hidden)]
#[macro_export]
macro_rules! headers {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            UpstreamHost(upstream_host: String) = "upstream-host" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Template, "Replaces the `Host` header for the backend.")),
            }
            RequestHeaders(request_headers: Vec<Header>) = "request-headers" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                inheritance: Appended,
                key: Some(NativeKey::form(Form::Headers, "Sets request headers.")),
            }
            ResponseHeaders(response_headers: Vec<Header>) = "response-headers" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Appended,
                key: Some(NativeKey::form(Form::Headers, "Sets response headers.")),
            }
            RemoveRequestHeaders(remove_request_headers: Vec<String>) = "remove-request-headers" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Appended,
                key: Some(NativeKey::form(Form::Names, "Removes request headers.")),
            }
            RemoveResponseHeaders(remove_response_headers: Vec<String>) = "remove-response-headers" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Appended,
                key: Some(NativeKey::form(Form::Names, "Removes response headers.")),
            }
            ReplaceLocation(replace_location: Vec<Replacement>) = "replace-location" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Replacements,
                    "Rewrites the backend's `Location` and `Refresh` headers.",
                )),
            }
            ReplaceCookiePath(replace_cookie_path: Vec<Replacement>) = "replace-cookie-path" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Replacements, "Rewrites the `Path` of the backend's cookies.")),
            }
            ReplaceCookieDomain(replace_cookie_domain: Vec<Replacement>) = "replace-cookie-domain" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Replacements, "Rewrites the `Domain` of the backend's cookies.")),
            }
            AccessLog(access_log: bool) = "access-log" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: None, needs: [],
                inheritance: OuterIfTrue(AccessLog),
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "`false` excludes the requests from the access log. The traffic metrics still count them.",
                )),
            }
            Compression(compression: bool) = "compression" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Compresses responses with gzip, or does not. The default and the media types come from the \
                     setting `compression`.",
                ).may_reload()),
            }
            UnderscoresInHeaders(underscores_in_headers: bool) = "underscores-in-headers" {
                access: None, scope: Inherited, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            BackendServerHeader(backend_server_header: bool) = "backend-server-header" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            Cors(cors: bool) = "cors" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Boolean, "Answers preflight requests and sets the CORS headers.")),
            }
            CorsPreflight(cors_preflight: bool) = "cors-preflight" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: True, needs: [Cors],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "`false` passes `OPTIONS` requests to the backend, and only sets the CORS headers.",
                )),
            }
            CorsOrigins(cors_origins: Vec<String>) = "cors-origins" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: None, needs: [Cors],
                key: Some(NativeKey::form(
                    Form::Origins,
                    "The allowed origins. The default is `*`, which browsers accept only for requests without \
                     credentials.",
                ).closes_if_invalid()),
            }
            CorsOriginPattern(cors_origin_pattern: String) = "cors-origin-pattern" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(
                    Form::Regex,
                    "Allows the origins that match this expression instead.",
                ).closes_if_invalid()),
            }
            CorsMethods(cors_methods: Vec<String>) = "cors-methods" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(Form::Names, "The allowed methods. The default is all.")),
            }
            CorsHeaders(cors_headers: Vec<String>) = "cors-headers" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(Form::Names, "The allowed request headers. The default is all.")),
            }
            CorsExpose(cors_expose: Vec<String>) = "cors-expose" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(Form::Names, "The response headers that scripts may read.")),
            }
            CorsCredentials(cors_credentials: bool) = "cors-credentials" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(Form::Boolean, "Allows requests with credentials.")),
            }
            CorsMaxAge(cors_max_age: u64) = "cors-max-age" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [Cors],
                key: Some(NativeKey::form(Form::Duration, "How long a browser may cache the preflight response.")),
            }
        }
    };
}
