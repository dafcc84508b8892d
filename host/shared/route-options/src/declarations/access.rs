//! The options for address lists and authentication.

#[doc(hidden)]
#[macro_export]
macro_rules! access {
    ($($earlier:tt)*) => {
        $crate::next_area! {
            $($earlier)*

            ClientAddressHeader(client_address_header: String) = "client-address-header" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Name,
                    "Takes the client's address from this header, for address lists, limits and the backend. Every \
                     client can set it, so prefer the setting `trusted_proxies`.",
                ).closes_if_invalid()),
            }
            TrustedProxies(trusted_proxies: Vec<String>) = "trusted-proxies" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Networks,
                    "Takes the client's address and scheme from the forwarding headers of these peers, for address \
                     lists, limits, redirects and the backend. It suits a Gateway behind its own load balancer.",
                ).closes_if_invalid()),
            }
            AllowList(allow_list: Vec<String>) = "allow-list" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(Form::Networks, "Rejects all other clients with 403.").closes_if_invalid()),
            }
            DenyList(deny_list: Vec<String>) = "deny-list" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Cumulative,
                key: Some(NativeKey::form(Form::Networks, "Rejects these clients with 403.").closes_if_invalid()),
            }
            AllowListConfigMap(allow_list_config_map: String) = "allow-list-config-map" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::ConfigMap,
                    "Rejects all clients with 403 that this ConfigMap does not list. The default key is `networks`. \
                     Beside `allow-list`, a client must be in both.",
                ).closes_if_invalid()),
            }
            DenyListConfigMap(deny_list_config_map: Vec<String>) = "deny-list-config-map" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                inheritance: Cumulative,
                key: Some(NativeKey::form(
                    Form::ConfigMaps,
                    "Rejects the clients with 403 that these ConfigMaps list. The default key is `networks`.",
                ).closes_if_invalid()),
            }
            Satisfy(satisfy: Satisfy) = "satisfy" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::words(
                    &[("all", "all"), ("any", "any")],
                    "With `any`, one of an allowed address, a password, an API key and `auth-url` is enough. JWTs, \
                     OIDC logins and plugins always apply.",
                ).closes_if_invalid()),
            }
            ServerBlock(server_block: Block) = "server-block" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            ServerBlockCloses(server_block_closes: bool) = "server-block-closes" {
                access: None, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            LocationBlock(location_block: Block) = "location-block" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            BasicAuthSecret(basic_auth_secret: String) = "basic-auth-secret" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Secret,
                    "Requires a user name and password from this Secret.",
                ).closes_if_invalid()),
            }
            BasicAuthFormat(basic_auth_format: UserFormat) = "basic-auth-format" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [BasicAuthSecret],
                inheritance: Accompanies(BasicAuthSecret),
                key: Some(NativeKey::words(
                    &[("htpasswd", "htpasswd"), ("map", "map")],
                    "`htpasswd` (the default) reads a password file from the key `auth`. `map` reads one key for each \
                     user.",
                ).closes_if_invalid()),
            }
            BasicAuthRealm(basic_auth_realm: String) = "basic-auth-realm" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [BasicAuthSecret],
                key: Some(NativeKey::form(Form::Text, "The realm in the password prompt.")),
            }
            BasicAuthForward(basic_auth_forward: bool) = "basic-auth-forward" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty,
                needs: [BasicAuthSecret],
                key: Some(NativeKey::form(Form::Boolean, "Sends the header with the password to the backend.")),
            }
            ApiKeySecret(api_key_secret: String) = "api-key-secret" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Secret,
                    "Requires an API key from this Secret. Each key of the Secret names a consumer, and its value is \
                     the API key.",
                ).closes_if_invalid()),
            }
            ApiKeyHeader(api_key_header: String) = "api-key-header" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::IdentityHeader,
                    "The request header with the API key, which the backend does not receive. The default is \
                     `X-API-Key`.",
                ).closes_if_invalid()),
            }
            ApiKeyConsumerHeader(api_key_consumer_header: String) = "api-key-consumer-header" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::IdentityHeader,
                    "Sends the consumer's name in this request header. The client's own is always removed.",
                ).closes_if_invalid()),
            }
            DefaultAuth(default_auth: bool) = "default-auth" {
                access: Switch, scope: Policy, effect: Request, url: Ignored, neutral: None, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "`false` exempts the Ingress from the `auth-url` in `default_annotations`. `true` closes it if \
                     there is none.",
                ).closes_if_invalid()),
            }
            AuthUrl(auth_url: String) = "auth-url" {
                access: Restriction, scope: Policy, effect: Request, url: Read, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Url,
                    "Sends each request's headers to this URL. 2xx allows the request, 401 and 403 deny it, and any \
                     other result gives 500.",
                ).closes_if_invalid()),
            }
            AuthService(auth_service: String) = "auth-service" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AuthCaSecret(auth_ca_secret: String) = "auth-ca-secret" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Secret,
                    "Verifies the server of an https `auth-url` with the Secret's `ca.crt`, instead of the system's \
                     CAs.",
                ).may_reload().closes_if_invalid()),
            }
            AuthSkipTlsVerify(auth_skip_tls_verify: bool) = "auth-skip-tls-verify" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Accepts any certificate from the server of `auth-url`, unless a CA is set. Whoever poses as that \
                     server gets the credentials and admits clients.",
                ).closes_if_invalid()),
            }
            AuthProtocol(auth_protocol: String) = "auth-protocol" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Text("nginx"), needs: [],
                key: Some(NativeKey::words(
                    &[("nginx", "nginx"), ("envoy", "envoy")],
                    "With `envoy`, the service gets the request's own method, `Host`, `Authorization` and \
                     `auth-sent-headers`. Only 200 allows the request, and the client gets any other response.",
                ).closes_if_invalid()),
            }
            AuthSentHeaders(auth_sent_headers: Vec<String>) = "auth-sent-headers" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [AuthProtocol],
                key: Some(NativeKey::form(
                    Form::Names,
                    "The further headers of the request that the service gets with `auth-protocol: envoy`.",
                ).closes_if_invalid()),
            }
            AuthMethod(auth_method: String) = "auth-method" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::words(
                    &[
                        ("get", "GET"),
                        ("head", "HEAD"),
                        ("post", "POST"),
                        ("put", "PUT"),
                        ("patch", "PATCH"),
                        ("delete", "DELETE"),
                        ("options", "OPTIONS"),
                    ],
                    "The method of the authentication request. The default is GET.",
                ).closes_if_invalid()),
            }
            AuthSignin(auth_signin: String) = "auth-signin" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Location,
                    "Redirects to this URL after a 401 from the authentication service.",
                )),
            }
            AuthSigninParameter(auth_signin_parameter: String) = "auth-signin-parameter" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::pattern(
                    "[A-Za-z0-9._~-]{1,64}",
                    "a query parameter name",
                    "The query parameter of `auth-signin` that gets the original URL. The default is `rd`.",
                )),
            }
            AuthRequestHeaders(auth_request_headers: Vec<Header>) = "auth-request-headers" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Headers,
                    "Sets headers of the authentication request.",
                ).closes_if_invalid()),
            }
            AuthResponseHeaders(auth_response_headers: Vec<String>) = "auth-response-headers" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Names,
                    "Copies these headers from the authentication response to the request. The client's own are \
                     always removed.",
                ).closes_if_invalid()),
            }
            AuthAlwaysSetCookie(auth_always_set_cookie: bool) = "auth-always-set-cookie" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Passes the authentication service's cookies to the client even if the backend responds with an \
                     error.",
                )),
            }
            AuthCacheKey(auth_cache_key: String) = "auth-cache-key" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Template,
                    "Reuses the authentication service's response for the requests of a route that have the same \
                     value, `Authorization` and `Cookie`. An empty value is never cached.",
                )),
            }
            AuthCacheDuration(auth_cache_duration: String) = "auth-cache-duration" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [AuthCacheKey],
                key: Some(NativeKey::form(
                    Form::Lifetimes,
                    "The statuses that `auth-cache-key` reuses, and for how long. The default is `200 202 401 5m`.",
                )),
            }
            AuthRedirects(auth_redirects: bool) = "auth-redirects" {
                access: HarmlessParameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AuthFailAny(auth_fail_any: bool) = "auth-fail-any" {
                access: HarmlessParameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AuthRelay(auth_relay: bool) = "auth-relay" {
                access: HarmlessParameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AuthExemptPath(auth_exempt_path: String) = "auth-exempt-path" {
                access: HarmlessParameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            AuthBlock(auth_block: Block) = "auth-block" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: None,
            }
            ClientCaSecret(client_ca_secret: String) = "client-ca-secret" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Secret,
                    "Verifies client certificates (mTLS) with the Secret's `ca.crt`.",
                ).may_reload().closes_if_invalid()),
            }
            ClientCertificate(client_certificate: CertificateMode) = "client-certificate" {
                access: Switch, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::words(
                    &[("required", "required"), ("optional", "optional"), ("off", "off")],
                    "Whether a client certificate is needed. The default is `required`, and a request without one \
                     gets 400.",
                ).closes_if_invalid()),
            }
            ClientSubjectPattern(client_subject_pattern: String) = "client-subject-pattern" {
                access: Restriction, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Regex,
                    "Rejects clients with 403 unless their certificate's subject matches this expression.",
                ).closes_if_invalid()),
            }
            ClientErrorPage(client_error_page: String) = "client-error-page" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Location,
                    "Redirects clients without a required certificate to this URL.",
                )),
            }
            ClientPassCertificate(client_pass_certificate: bool) = "client-pass-certificate" {
                access: Parameter, scope: Policy, effect: Request, url: Ignored, neutral: Empty, needs: [],
                key: Some(NativeKey::form(
                    Form::Boolean,
                    "Sends the certificate to the backend as URL-encoded PEM, in `ssl-client-cert`.",
                )),
            }
        }
    };
}
