//! The options for backends.

#[doc(hidden)]
#[macro_export]
macro_rules! backends {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            LoadBalance(load_balance: String) = "load-balance" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Text("roundrobin"), needs: [],
                key: Some(NativeKey::pattern(
                    "roundrobin|leastconn|random|first|source|uri",
                    "roundrobin, leastconn, random, first, source or uri",
                    "Selects the balancing algorithm. The default is `roundrobin`. `source` and `uri` use consistent \
                     hashing.",
                ).may_reload()),
            }
            TimeoutServer(timeout_server: String) = "timeout-server" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    syntaxes::HAPROXY_TIME,
                    "Sets `timeout server` in the backend. Prefer `response-timeout`, which needs no reload.",
                ).may_reload()),
            }
            TimeoutConnect(timeout_connect: String) = "timeout-connect" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    syntaxes::HAPROXY_TIME,
                    "Sets `timeout connect` in the backend. Prefer `connect-timeout`, which needs no reload.",
                ).may_reload()),
            }
            RequestHeader(request_header: String) = "request-header" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Text, "Sets the request header `X-Haptic-Note`.").may_reload()),
            }
            HashBy(hash_by: String) = "hash-by" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Template,
                    "Selects the server by a consistent hash of this text, such as `$request_uri` or `$cookie_user`.",
                )),
            }
            BackendProtocol(backend_protocol: BackendProtocol) = "backend-protocol" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "http|https|h2c|h2|grpc|grpcs",
                    "http, https, h2c, h2, grpc or grpcs",
                    "Selects the protocol for the backends. The default follows `appProtocol`.",
                )),
            }
            BackendCaSecret(backend_ca_secret: String) = "backend-ca-secret" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    syntaxes::OWN_SECRET,
                    "Verifies the backend's certificate and name with the Secret's `ca.crt`.",
                ).may_reload()),
            }
            BackendCaKey(backend_ca_key: String) = "backend-ca-key" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            BackendClientSecret(backend_client_secret: String) = "backend-client-secret" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::new(
                    syntaxes::OWN_SECRET,
                    "Presents the Secret's certificate to the backend.",
                )),
            }
            BackendClientOptional(backend_client_optional: bool) = "backend-client-optional" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            BackendServerName(backend_server_name: String) = "backend-server-name" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?",
                    "a DNS name",
                    "Sets the SNI name for the backend. A certificate that is verified must have this name. The \
                     default is `SERVICE.NAMESPACE.svc`, or the name of an ExternalName.",
                )),
            }
            BackendSkipTlsVerify(backend_skip_tls_verify: bool) = "backend-skip-tls-verify" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Accepts any certificate from an ExternalName Service, unless a CA is set.",
                )),
            }
            BackendSnippet(backend_snippet: String) = "backend-snippet" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Lines,
                    "Adds HAProxy directives to the backend. Requires `templating.rawText: Allowed`.",
                ).may_reload()),
            }
            BackendDirectives(backend_directives: String) = "backend-directives" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            ResponseTimeout(response_timeout: u64) = "response-timeout" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "How long the backend may be silent during a request.",
                ).min(1)),
            }
            TunnelTimeout(tunnel_timeout: u64) = "tunnel-timeout" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Duration, "How long a WebSocket may be idle.").min(1)),
            }
            ConnectTimeout(connect_timeout: u64) = "connect-timeout" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Duration, "The timeout for connecting to the backend.").min(1)),
            }
            QueueTimeout(queue_timeout: u64) = "queue-timeout" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "How long a request may wait for a server that is at `server-max-connections`.",
                ).min(1)),
            }
            Retries(retries: u64) = "retries" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "How often a failed request is repeated. The default is 3.",
                ).max(100).may_reload()),
            }
            RetryOn(retry_on: Vec<String>) = "retry-on" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Conditions,
                    "The failures after which an idempotent request is repeated.",
                ).may_reload()),
            }
            RepeatableRequests(repeatable_requests: bool) = "repeatable-requests" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Reuses connections to the backend for POST, PUT, DELETE and gRPC also where haptic would open a new \
                     one. A client may then repeat a request whose pod has failed.",
                ).may_reload()),
            }
            AffinityCookie(affinity_cookie: String) = "affinity-cookie" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Name, "Keeps a client on one server with a cookie of this name.")),
            }
            AffinityCookiePath(affinity_cookie_path: String) = "affinity-cookie-path" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::pattern("/[!-:<-~]{0,255}", "a path", "The cookie's path. The default is `/`.")),
            }
            AffinityCookieRulePath(affinity_cookie_rule_path: bool) = "affinity-cookie-rule-path" {
                access: None, scope: Applied, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: None,
            }
            AffinityCookieDomain(affinity_cookie_domain: String) = "affinity-cookie-domain" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::new(syntaxes::COOKIE_DOMAIN, "The cookie's domain.")),
            }
            AffinityCookieSameSite(affinity_cookie_same_site: String) = "affinity-cookie-same-site" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::words(
                    &[("none", "None"), ("lax", "Lax"), ("strict", "Strict")],
                    "The cookie's `SameSite` attribute.",
                )),
            }
            AffinityCookieMaxAge(affinity_cookie_max_age: u64) = "affinity-cookie-max-age" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "The cookie's lifetime. By default, it ends with the browser session.",
                ).max(315_360_000_000)),
            }
            AffinityCookieSecure(affinity_cookie_secure: bool) = "affinity-cookie-secure" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::form(Form::Boolean, "Sets the cookie's `Secure` attribute on HTTP too.")),
            }
            AffinityPrivate(affinity_private: bool) = "affinity-private" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [AffinityCookie],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Adds `Cache-Control: private` to the responses that set the cookie.",
                )),
            }
            ServiceUpstream(service_upstream: bool) = "service-upstream" {
                access: None, scope: Inherited, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Sends requests to the Service's cluster IP instead of its endpoints.",
                )),
            }
            ProxyProtocol(proxy_protocol: ProxyProtocol) = "proxy-protocol" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::words(
                    &[("off", "off"), ("v1", "v1"), ("v2", "v2"), ("v2-ssl", "v2-ssl"), ("v2-ssl-cn", "v2-ssl-cn")],
                    "Sends a PROXY protocol header to the backend.",
                )),
            }
            ServerMaxConnections(server_max_connections: u64) = "server-max-connections" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "Limits the requests in progress on each server, per HAProxy pod. Further requests wait.",
                ).max(1_000_000)),
            }
            ServerMaxQueue(server_max_queue: u64) = "server-max-queue" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "Limits the requests that wait for one particular server.",
                ).max(1_000_000)),
            }
            Check(check: bool) = "check" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(Form::Boolean, "Enables TCP health checks of the endpoints.")),
            }
            CheckPath(check_path: String) = "check-path" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "/[A-Za-z0-9._~/?=&+,:@-]{0,255}",
                    "a path",
                    "Checks the endpoints with GET requests for this path.",
                ).may_reload()),
            }
            CheckRequest(check_request: Vec<String>) = "check-request" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            CheckInterval(check_interval: u64) = "check-interval" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "Enables health checks at this interval. The default is 2 s.",
                ).min(100)),
            }
            CheckTimeout(check_timeout: u64) = "check-timeout" {
                access: None, scope: Policy, effect: Backend, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "The timeout for the response to a health check.",
                ).min(1).may_reload()),
            }
            CheckPort(check_port: u64) = "check-port" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(Form::Integer, "Enables health checks on this port.").min(1).max(65535)),
            }
            CheckRise(check_rise: u64) = "check-rise" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "The passed checks after which a server is up. The default is 2.",
                ).min(1).max(1000)),
            }
            CheckFall(check_fall: u64) = "check-fall" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "The failed checks after which a server is down. The default is 3.",
                ).min(1).max(1000)),
            }
            SlowStart(slow_start: u64) = "slow-start" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "Raises a new endpoint's weight from about 6 % to its full value over this time.",
                ).max(3_600_000)),
            }
            OutlierErrors(outlier_errors: u64) = "outlier-errors" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Integer,
                    "Ejects an endpoint after this many 5xx responses or failed connections in a row. `0`, the \
                     default, never ejects.",
                ).max(1000)),
            }
            OutlierEjectionTime(outlier_ejection_time: u64) = "outlier-ejection-time" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Duration,
                    "How long `outlier-errors` ejects an endpoint. The default is 30 s.",
                ).min(1000).max(3_600_000)),
            }
            ErrorStatuses(error_statuses: Vec<u64>) = "error-statuses" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [FallbackService],
                key: Some(NativeKey::form(
                    Form::Statuses,
                    "Replaces backend responses that have these statuses with a page from `fallback-service` or `error-service`.",
                )),
            }
            FallbackService(fallback_service: String) = "fallback-service" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Service,
                    "Serves the requests while a backend has no ready endpoints, and the pages of `error-statuses`.",
                )),
            }
            ErrorService(error_service: String) = "error-service" {
                access: None, scope: Ingress("`fallbackService`, which also gets the requests during an outage"),
                effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Service,
                    "Serves the pages of `error-statuses` if there is no `fallback-service`. With the library \
                     `ingress-nginx`, it also serves a host's unmatched paths.",
                )),
            }
            MirrorUrl(mirror_url: String) = "mirror-url" {
                access: None, scope: Policy, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Url,
                    "Sends a copy of each request to this URL, such as `http://test.shop.svc$request_uri`, and \
                     ignores the response.",
                )),
            }
            MirrorCaSecret(mirror_ca_secret: String) = "mirror-ca-secret" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Secret,
                    "Verifies the server of an https `mirror-url` with the Secret's `ca.crt`, instead of the system's \
                     CAs.",
                ).may_reload()),
            }
            MirrorSkipTlsVerify(mirror_skip_tls_verify: bool) = "mirror-skip-tls-verify" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Accepts any certificate from the server of `mirror-url`, unless a CA is set.",
                )),
            }
            MirrorHost(mirror_host: String) = "mirror-host" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Template,
                    "The `Host` header of the copies. The default is the host of `mirror-url`.",
                )),
            }
            MirrorBody(mirror_body: bool) = "mirror-body" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(Form::Boolean, "`false` sends the copies without a body.")),
            }
        }
    };
}
