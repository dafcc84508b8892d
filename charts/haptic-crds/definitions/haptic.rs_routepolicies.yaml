# Generated from the library annotations. Do not edit: run `make generate`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: routepolicies.haptic.rs
spec:
  group: haptic.rs
  names:
    categories:
    - haptic
    kind: RoutePolicy
    plural: routepolicies
    shortNames:
    - hpol
    singular: routepolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[*].kind
      name: Kind
      type: string
    - jsonPath: .spec.targetRefs[*].name
      name: Target
      type: string
    - jsonPath: .status.ancestors[*].conditions[?(@.type=='Accepted')].status
      name: Accepted
      type: string
    - jsonPath: .status.ancestors[*].conditions[?(@.status=='False')].reason
      name: Problem
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Access control, limits and other options for the routes of a Gateway, a listener, a route, a rule or an Ingress.
        properties:
          spec:
            description: The targets, and one field for each `haptic.rs/` annotation.
            properties:
              accessLog:
                description: '`false` excludes the requests from the access log. The traffic metrics still count them.'
                type: boolean
              affinityCookie:
                description: Keeps a client on one server with a cookie of this name. The value is a header or cookie name.
                type: string
              affinityCookieDomain:
                description: The cookie's domain. The value is a DNS name.
                type: string
              affinityCookieMaxAge:
                description: The cookie's lifetime. By default, it ends with the browser session. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d. The range is 0ms to 3650d.
                type: string
              affinityCookiePath:
                description: The cookie's path. The default is `/`. The value is a path.
                type: string
              affinityCookieSameSite:
                description: The cookie's `SameSite` attribute. The value is one of none, lax, strict.
                type: string
              affinityCookieSecure:
                description: Sets the cookie's `Secure` attribute on HTTP too.
                type: boolean
              affinityPrivate:
                description: 'Adds `Cache-Control: private` to the responses that set the cookie.'
                type: boolean
              allowList:
                description: Rejects all other clients with 403. The entries are IP addresses or networks such as 10.0.0.0/8.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              allowListConfigMap:
                description: Rejects all clients with 403 that this ConfigMap does not list. The default key is `networks`. Beside `allowList`, a client must be in both. The value is a ConfigMap as NAME or NAMESPACE/NAME, with an optional `:KEY`.
                nullable: true
                type: string
              apiKeyConsumerHeader:
                description: Sends the consumer's name in this request header. The client's own is always removed. The value is a header name, except `Host`, those of the connection and `X-Haptic-*`.
                nullable: true
                type: string
              apiKeyHeader:
                description: The request header with the API key, which the backend does not receive. The default is `X-API-Key`. The value is a header name, except `Host`, those of the connection and `X-Haptic-*`.
                nullable: true
                type: string
              apiKeySecret:
                description: Requires an API key from this Secret. Each key of the Secret names a consumer, and its value is the API key. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              appRoot:
                description: Redirects the path `/` to this path with 302. The value is a path other than /.
                type: string
              authAlwaysSetCookie:
                description: Passes the authentication service's cookies to the client even if the backend responds with an error.
                type: boolean
              authCaSecret:
                description: Verifies the server of an https `authUrl` with the Secret's `ca.crt`, instead of the system's CAs. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              authCacheDuration:
                description: The statuses that `authCacheKey` reuses, and for how long. The default is `200 202 401 5m`. The value is statuses and a duration, such as `200 202 10m, 401 30s`.
                type: string
              authCacheKey:
                description: Reuses the authentication service's response for the requests of a route that have the same value, `Authorization` and `Cookie`. An empty value is never cached. The value is one line of text with known variables.
                type: string
              authMethod:
                description: The method of the authentication request. The default is GET. The value is one of get, head, post, put, patch, delete, options.
                nullable: true
                type: string
              authProtocol:
                description: With `envoy`, the service gets the request's own method, `Host`, `Authorization` and `authSentHeaders`. Only 200 allows the request, and the client gets any other response. The value is one of nginx, envoy.
                nullable: true
                type: string
              authRequestHeaders:
                description: Sets headers of the authentication request.
                items:
                  properties:
                    name:
                      description: The name of the header.
                      type: string
                    value:
                      description: The value, which may have variables such as `$host`.
                      type: string
                  required:
                  - name
                  - value
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              authResponseHeaders:
                description: Copies these headers from the authentication response to the request. The client's own are always removed. The entries are header or method names.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              authSentHeaders:
                description: 'The further headers of the request that the service gets with `auth-protocol: envoy`. The entries are header or method names.'
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              authSignin:
                description: Redirects to this URL after a 401 from the authentication service. The value is a URL or a path, which may have variables.
                type: string
              authSigninParameter:
                description: The query parameter of `authSignin` that gets the original URL. The default is `rd`. The value is a query parameter name.
                type: string
              authSkipTlsVerify:
                description: Accepts any certificate from the server of `authUrl`, unless a CA is set. Whoever poses as that server gets the credentials and admits clients.
                nullable: true
                type: boolean
              authUrl:
                description: Sends each request's headers to this URL. 2xx allows the request, 401 and 403 deny it, and any other result gives 500. The value is an http or https URL, which may have variables.
                nullable: true
                type: string
              backendCaSecret:
                description: Verifies the backend's certificate and name with the Secret's `ca.crt`. The value is a Secret in the same namespace.
                type: string
              backendClientSecret:
                description: Presents the Secret's certificate to the backend. The value is a Secret in the same namespace.
                type: string
              backendProtocol:
                description: Selects the protocol for the backends. The default follows `appProtocol`. The value is http, https, h2c, h2, grpc or grpcs.
                type: string
              backendServerName:
                description: Sets the SNI name for the backend. A certificate that is verified must have this name. The default is `SERVICE.NAMESPACE.svc`, or the name of an ExternalName. The value is a DNS name.
                type: string
              backendSkipTlsVerify:
                description: Accepts any certificate from an ExternalName Service, unless a CA is set.
                type: boolean
              backendSnippet:
                description: 'Adds HAProxy directives to the backend. Requires `templating.rawText: Allowed`.'
                type: string
              bandwidthLimit:
                description: Limits each response to this many bytes per second. The value is a size such as 4096, 512k, 10Mi or 10MB. The range is 0 to 1073741824 bytes.
                x-kubernetes-int-or-string: true
              basicAuthFormat:
                description: '`htpasswd` (the default) reads a password file from the key `auth`. `map` reads one key for each user. The value is one of htpasswd, map.'
                nullable: true
                type: string
              basicAuthForward:
                description: Sends the header with the password to the backend.
                type: boolean
              basicAuthRealm:
                description: The realm in the password prompt. The value is one line of at most 1024 characters.
                type: string
              basicAuthSecret:
                description: Requires a user name and password from this Secret. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              canary:
                description: Makes this Ingress a canary for the one with the same host and path in its namespace. Only for Ingresses.
                type: boolean
              canaryCookie:
                description: Selects the canary if this cookie is `always`, and the main backend if it is `never`. The value is a header or cookie name. Only for Ingresses.
                type: string
              canaryHeader:
                description: Selects the canary if this header is `always`, and the main backend if it is `never`. The value is a header or cookie name. Only for Ingresses.
                type: string
              canaryHeaderPattern:
                description: Selects the canary if `canaryHeader` matches this expression instead. The value is a regular expression of at most 512 characters. Only for Ingresses.
                type: string
              canaryHeaderValue:
                description: Selects the canary if `canaryHeader` has this value instead. The value is one line of at most 1024 characters. Only for Ingresses.
                type: string
              canaryWeight:
                description: The canary's share of the remaining requests. The range is 0 to 1000000000. Only for Ingresses.
                type: integer
              canaryWeightTotal:
                description: The weight of all requests. The default and the minimum is 100. The range is 0 to 1000000000. Only for Ingresses.
                type: integer
              check:
                description: Enables TCP health checks of the endpoints.
                type: boolean
              checkFall:
                description: The failed checks after which a server is down. The default is 3. The range is 1 to 1000.
                type: integer
              checkInterval:
                description: Enables health checks at this interval. The default is 2 s. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              checkPath:
                description: Checks the endpoints with GET requests for this path. The value is a path.
                type: string
              checkPort:
                description: Enables health checks on this port. The range is 1 to 65535.
                type: integer
              checkRise:
                description: The passed checks after which a server is up. The default is 2. The range is 1 to 1000.
                type: integer
              checkTimeout:
                description: The timeout for the response to a health check. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              clientAddressHeader:
                description: Takes the client's address from this header, for address lists, limits and the backend. Every client can set it, so prefer the setting `trusted_proxies`. The value is a header or cookie name.
                nullable: true
                type: string
              clientCaSecret:
                description: 'Verifies client certificates (mTLS) with the Secret''s `ca.crt`. The value is a Secret as NAME or NAMESPACE/NAME. Only for Ingresses: it closes other routes, whose Gateway has `spec.tls.frontend` for this.'
                nullable: true
                type: string
              clientCertificate:
                description: Whether a client certificate is needed. The default is `required`, and a request without one gets 400. The value is one of required, optional, off.
                nullable: true
                type: string
              clientErrorPage:
                description: Redirects clients without a required certificate to this URL. The value is a URL or a path, which may have variables.
                type: string
              clientPassCertificate:
                description: Sends the certificate to the backend as URL-encoded PEM, in `ssl-client-cert`.
                type: boolean
              clientSubjectPattern:
                description: Rejects clients with 403 unless their certificate's subject matches this expression. The value is a regular expression of at most 512 characters.
                nullable: true
                type: string
              compression:
                description: Compresses responses with gzip, or does not. The default and the media types come from the setting `compression`.
                type: boolean
              connectTimeout:
                description: The timeout for connecting to the backend. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              connectionLimit:
                description: Limits the requests in progress of each client address, per route and HAProxy pod. The range is 0 to 1000000.
                type: integer
              cors:
                description: Answers preflight requests and sets the CORS headers.
                type: boolean
              corsCredentials:
                description: Allows requests with credentials.
                type: boolean
              corsExpose:
                description: The response headers that scripts may read. The entries are header or method names.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              corsHeaders:
                description: The allowed request headers. The default is all. The entries are header or method names.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              corsMaxAge:
                description: How long a browser may cache the preflight response. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              corsMethods:
                description: The allowed methods. The default is all. The entries are header or method names.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              corsOriginPattern:
                description: Allows the origins that match this expression instead. The value is a regular expression of at most 512 characters.
                nullable: true
                type: string
              corsOrigins:
                description: The allowed origins. The default is `*`, which browsers accept only for requests without credentials. The entries are `*`, or origins such as `https://app.example` or `https://*.example`.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              corsPreflight:
                description: '`false` passes `OPTIONS` requests to the backend, and only sets the CORS headers.'
                type: boolean
              defaultAuth:
                description: '`false` exempts the route from the `auth-url` in `default_annotations`. `true` closes it if there is none.'
                nullable: true
                type: boolean
              denyList:
                description: Rejects these clients with 403. The entries are IP addresses or networks such as 10.0.0.0/8.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              denyListConfigMap:
                description: Rejects the clients with 403 that these ConfigMaps list. The default key is `networks`. The value is up to 64 ConfigMaps as NAME or NAMESPACE/NAME, each with an optional `:KEY`.
                nullable: true
                type: string
              errorService:
                description: Serves the pages of `errorStatuses` if there is no `fallbackService`. With the library `ingress-nginx`, it also serves a host's unmatched paths. The value is a Service as NAME or NAMESPACE/NAME, with an optional `:PORT`. Only for Ingresses.
                type: string
              errorStatuses:
                description: Replaces backend responses that have these statuses with a page from `fallbackService` or `errorService`. The entries are status codes from 400 to 599.
                items:
                  type: integer
                type: array
                x-kubernetes-list-type: atomic
              fallbackService:
                description: Serves the requests while a backend has no ready endpoints, and the pages of `errorStatuses`. The value is a Service as NAME or NAMESPACE/NAME, with an optional `:PORT`.
                type: string
              firewall:
                description: Sends each request to this application of a web application firewall in the setting `firewall_agents`. The value is an application of the setting firewall_agents.
                nullable: true
                type: string
              fixedResponseBody:
                description: The body of the fixed response, of up to 128 KiB. It has no variables. The value is a text of at most 128 KiB.
                type: string
              fixedResponseContentType:
                description: The `Content-Type` of the fixed response. The default is `text/plain; charset=utf-8`. The value is one line of at most 1024 characters.
                type: string
              fixedResponseExempt:
                description: The clients that reach the backend instead of getting the fixed response. The entries are IP addresses or networks such as 10.0.0.0/8.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              fixedResponseStatus:
                description: Responds with this status instead of the backend, after the access control. The default is 200 if `fixedResponseBody` is set. The range is 200 to 599.
                type: integer
              hashBy:
                description: Selects the server by a consistent hash of this text, such as `$request_uri` or `$cookie_user`. The value is one line of text with known variables.
                type: string
              hostAliases:
                description: Serves the rules of the first host under these names too. The entries are DNS names. Only for Ingresses.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              hsts:
                description: Sets `Strict-Transport-Security` on HTTPS responses. The default is the setting `hsts`. The value is the string `"false"`, or a header value such as max-age=31536000.
                type: string
              httpsRedirect:
                description: Redirects HTTP requests to HTTPS. The default is the setting `https_redirect`.
                type: boolean
              httpsRedirectCode:
                description: The status of the HTTPS redirect. The default is 308. The value is one of 301, 302, 303, 307, 308.
                type: integer
              httpsRedirectPort:
                description: The port in the HTTPS redirect. The default is the setting `public_https_port`. The range is 1 to 65535.
                type: integer
              issuerCaConfigMap:
                description: Like `issuerCaSecret`, but reads a ConfigMap. ConfigMaps must be watched, as the Helm chart and the library `gateway` do. The value is a ConfigMap in the same namespace.
                nullable: true
                type: string
              issuerCaSecret:
                description: Also trusts the Secret's `ca.crt` for requests to the provider of `jwtIssuer` and `oidcIssuer`. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              issuerTokenSecret:
                description: Requests the discovery document and the keys with the Secret's `token` as a bearer token, as a Kubernetes API server needs. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              jwtAlgorithms:
                description: The allowed signature algorithms. The default is RS256. HS256, HS384 and HS512 need `jwtJwksSecret`. The entries are some of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA, HS256, HS384 and HS512.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              jwtAudiences:
                description: The token's `aud` claim must have one of these. `client_id=ID` accepts that client's tokens without `aud`. The entries are up to 32 texts.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              jwtClaimHeaders:
                description: Sends claims as request headers. The client's own are always removed.
                items:
                  properties:
                    claim:
                      description: The name of the claim, with dots for a nested one.
                      type: string
                    name:
                      description: The name of the header.
                      type: string
                  required:
                  - name
                  - claim
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              jwtIssuer:
                description: Requires a bearer token with this `iss` claim, or with one of several URLs that are separated by commas. Needs `jwtAudiences`. Beside `oidcIssuer`, a token or a login is enough. The value is one line of at most 1024 characters.
                nullable: true
                type: string
              jwtJwksSecret:
                description: Reads the keys from the Secret's `jwks.json`. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              jwtJwksUrl:
                description: The URL of the keys. Without it or `jwtJwksSecret`, the issuer's discovery document names them. The value is an http or https URL.
                nullable: true
                type: string
              jwtPassPreflight:
                description: Sends CORS preflight requests to the backend without authentication.
                nullable: true
                type: boolean
              jwtRequiredClaims:
                description: The claims that the token must have. Dots select nested claims. The entries are up to 32 items of the form `claim`, `claim=value` or `claim in (value, value)`.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              jwtTokenType:
                description: Requires this `typ` in the token's header, so that an ID token is not accepted as an access token. The value is a media type such as `at+jwt`.
                nullable: true
                type: string
              limitExempt:
                description: The clients to which `rateLimit` and `connectionLimit` do not apply. `sharedRateLimit` has no exemptions. The entries are IP addresses or networks such as 10.0.0.0/8.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              limitStatus:
                description: The status for requests over a limit. The default is 429. The range is 400 to 599.
                type: integer
              loadBalance:
                description: Selects the balancing algorithm. The default is `roundrobin`. `source` and `uri` use consistent hashing. The value is roundrobin, leastconn, random, first, source or uri.
                type: string
              maxBodySize:
                description: Rejects larger request bodies with 413. `0` is unlimited. The value is a size such as 4096, 512k, 10Mi or 10MB.
                x-kubernetes-int-or-string: true
              mirrorBody:
                description: '`false` sends the copies without a body.'
                type: boolean
              mirrorCaSecret:
                description: Verifies the server of an https `mirrorUrl` with the Secret's `ca.crt`, instead of the system's CAs. The value is a Secret as NAME or NAMESPACE/NAME.
                type: string
              mirrorHost:
                description: The `Host` header of the copies. The default is the host of `mirrorUrl`. The value is one line of text with known variables.
                type: string
              mirrorSkipTlsVerify:
                description: Accepts any certificate from the server of `mirrorUrl`, unless a CA is set.
                type: boolean
              mirrorUrl:
                description: Sends a copy of each request to this URL, such as `http://test.shop.svc$request_uri`, and ignores the response. The value is an http or https URL, which may have variables.
                type: string
              nginxAuthSnippet:
                description: '[nginx directives](../routing/annotations.md#nginx-snippets) for the request of `authUrl`. Needs the plugin `nginx`.'
                nullable: true
                type: string
              nginxCompatible:
                description: Handles URLs, forwarding headers and request bodies as ingress-nginx does. Needs the library `ingress-nginx`.
                type: boolean
              nginxLocationSnippet:
                description: '[nginx directives](../routing/annotations.md#nginx-snippets) for the paths. Needs the plugin `nginx`.'
                nullable: true
                type: string
              nginxServerSnippet:
                description: '[nginx directives](../routing/annotations.md#nginx-snippets) for the server. Needs the plugin `nginx`.'
                nullable: true
                type: string
              oidcClaimHeaders:
                description: Sends claims as request headers. The client's own are always removed.
                items:
                  properties:
                    claim:
                      description: The name of the claim, with dots for a nested one.
                      type: string
                    name:
                      description: The name of the header.
                      type: string
                  required:
                  - name
                  - claim
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              oidcClientId:
                description: The ID of the client at the provider. The value is one line of at most 1024 characters.
                nullable: true
                type: string
              oidcClientMethod:
                description: How the client sends its secret. The default is `basic`, unless the provider lists only `post`. The value is one of basic, post, client_secret_basic, client_secret_post.
                nullable: true
                type: string
              oidcCookieDomain:
                description: Shares one session between the hosts in this domain, for the namespace's logins with the same issuer, client and Secret. The value is a DNS name.
                nullable: true
                type: string
              oidcDiscoveryUrl:
                description: The URL of the discovery document, if it is not below the issuer. The value is an http or https URL.
                nullable: true
                type: string
              oidcForwardToken:
                description: Sends the access token to the backend in `Authorization`.
                nullable: true
                type: boolean
              oidcIdTokenHeader:
                description: Sends the ID token to the backend in this header. In `Authorization`, it is a bearer token. The value is a header name, except `Host`, those of the connection and `X-Haptic-*`.
                nullable: true
                type: string
              oidcIssuer:
                description: Requires a login at this OpenID Connect provider. Needs `oidcClientId` and `oidcSecret`. The value is an http or https URL.
                nullable: true
                type: string
              oidcLoginParameters:
                description: Further parameters for the provider's login page. The value is a query such as `prompt=consent&access_type=offline`.
                nullable: true
                type: string
              oidcLogoutPath:
                description: The path that ends the session. The default is `/oauth2/logout`. The value is a path.
                nullable: true
                type: string
              oidcPassPreflight:
                description: Sends CORS preflight requests to the backend without authentication.
                nullable: true
                type: boolean
              oidcPostLogoutUrl:
                description: Where a logout ends. Register it at the provider. By default, the provider's own page is the last. The value is a path or a URL.
                nullable: true
                type: string
              oidcRedirectHost:
                description: The host of the redirect URI for all hosts in `oidcCookieDomain`. It needs a route with a login that shares the session. The value is a DNS name with an optional port.
                nullable: true
                type: string
              oidcRedirectPath:
                description: The path to which the provider redirects. A path with this login must cover it. The default is `/oauth2/callback`. The value is a path.
                nullable: true
                type: string
              oidcRequiredClaims:
                description: The claims that the user must have in the ID token or in UserInfo. Dots select nested claims. The entries are up to 32 items of the form `claim`, `claim=value` or `claim in (value, value)`.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              oidcScopes:
                description: The scopes to request. The default is `openid`. The entries are up to 32 OAuth scopes.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              oidcSecret:
                description: The Secret with `client-secret`, and optionally `session-secret`. The value is a Secret as NAME or NAMESPACE/NAME.
                nullable: true
                type: string
              oidcSessionLifetime:
                description: How long a session lasts after the login. The default is 24 h. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d. The range is 1s to 365d.
                nullable: true
                type: string
              oidcTenants:
                description: The IDs of the tenants that may log in, for an issuer with several, such as Entra ID's `organizations`. The entries are up to 32 texts.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              outlierEjectionTime:
                description: How long `outlierErrors` ejects an endpoint. The default is 30 s. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d. The range is 1s to 1h.
                type: string
              outlierErrors:
                description: Ejects an endpoint after this many 5xx responses or failed connections in a row. `0`, the default, never ejects. The range is 0 to 1000.
                type: integer
              pathType:
                description: 'Selects how `ImplementationSpecific` paths match: by whole elements (`prefix`, the default), exactly, as a string prefix (`begin`), or as a regular expression. The value is one of prefix, exact, begin, regex. Only for Ingresses.'
                type: string
              plugins:
                description: 'Runs these request plugins in order. With `failurePolicy: Ignore`, a request continues if the plugin fails.'
                items:
                  properties:
                    failurePolicy:
                      description: What happens if the plugin fails. With `Fail`, the default, the request gets 503. The value is one of Fail, Ignore.
                      type: string
                    name:
                      description: The name of an HAProxyPlugin that the configuration loads.
                      type: string
                    settings:
                      description: The plugin's settings for these routes.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - name
                  type: object
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              preservePath:
                description: Sends the path to the backend as the client has spelt it, as signed S3 requests need. Routes and access control still use every reading.
                type: boolean
              proxyProtocol:
                description: Sends a PROXY protocol header to the backend. The value is one of off, v1, v2, v2-ssl, v2-ssl-cn.
                type: string
              queueTimeout:
                description: How long a request may wait for a server that is at `serverMaxConnections`. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              rateLimit:
                description: Limits the requests of each client address, per route and HAProxy pod. By default, a period's requests may all come at once. The entries are rates such as `10/s`, `1000/1d` or `100/m burst 20`.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              redirect:
                description: Redirects every request. The value is a URL or a path, which may have variables.
                type: string
              redirectCode:
                description: The status of `redirect`. The default is 302. The value is one of 301, 302, 303, 307, 308.
                type: integer
              redirectFrom:
                description: Redirects these hosts to the first host of the Ingress. The entries are DNS names. Only for Ingresses.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              redirectFromCode:
                description: The status of `wwwRedirect` and `redirectFrom`. The default is 308. The value is one of 301, 302, 303, 307, 308. Only for Ingresses.
                type: integer
              removeRequestHeaders:
                description: Removes request headers. The entries are header or method names.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              removeResponseHeaders:
                description: Removes response headers. The entries are header or method names.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              repeatableRequests:
                description: Reuses connections to the backend for POST, PUT, DELETE and gRPC also where haptic would open a new one. A client may then repeat a request whose pod has failed.
                type: boolean
              replaceCookieDomain:
                description: Rewrites the `Domain` of the backend's cookies.
                items:
                  properties:
                    pattern:
                      description: A regular expression without spaces.
                      type: string
                    replacement:
                      description: The new text, with `$1` for a group.
                      type: string
                  required:
                  - pattern
                  - replacement
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              replaceCookiePath:
                description: Rewrites the `Path` of the backend's cookies.
                items:
                  properties:
                    pattern:
                      description: A regular expression without spaces.
                      type: string
                    replacement:
                      description: The new text, with `$1` for a group.
                      type: string
                  required:
                  - pattern
                  - replacement
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              replaceLocation:
                description: Rewrites the backend's `Location` and `Refresh` headers.
                items:
                  properties:
                    pattern:
                      description: A regular expression without spaces.
                      type: string
                    replacement:
                      description: The new text, with `$1` for a group.
                      type: string
                  required:
                  - pattern
                  - replacement
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              replacePath:
                description: Replaces the whole path if the regular expression matches it. The entries apply one after the other.
                items:
                  properties:
                    pattern:
                      description: A regular expression without spaces.
                      type: string
                    replacement:
                      description: The new text, with `$1` for a group.
                      type: string
                  required:
                  - pattern
                  - replacement
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              replacePrefix:
                description: Replaces the part of the path that the rule matched. The value is a path.
                type: string
              requestBuffering:
                description: With `nginxCompatible`, a chunked request body that fits into one buffer gets a `Content-Length`. `false` streams it.
                type: boolean
              requestHeader:
                description: Sets the request header `X-Haptic-Note`. The value is one line of at most 1024 characters.
                type: string
              requestHeaders:
                description: Sets request headers.
                items:
                  properties:
                    name:
                      description: The name of the header.
                      type: string
                    value:
                      description: The value, which may have variables such as `$host`.
                      type: string
                  required:
                  - name
                  - value
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              responseHeaders:
                description: Sets response headers.
                items:
                  properties:
                    name:
                      description: The name of the header.
                      type: string
                    value:
                      description: The value, which may have variables such as `$host`.
                      type: string
                  required:
                  - name
                  - value
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              responseTimeout:
                description: How long the backend may be silent during a request. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              retries:
                description: How often a failed request is repeated. The default is 3. The range is 0 to 100.
                type: integer
              retryOn:
                description: The failures after which an idempotent request is repeated. The entries are `none`, or some of conn-failure, empty-response, response-timeout, junk-response, 403, 404, 429, 500, 502, 503 and 504.
                items:
                  type: string
                type: array
                x-kubernetes-list-type: atomic
              rewriteTarget:
                description: Replaces the whole path. `$1` to `$9` are the groups of a regex path. A URL redirects with 302. The value is a URL or a path, which may have variables.
                type: string
              satisfy:
                description: With `any`, one of an allowed address, a password, an API key and `authUrl` is enough. JWTs, OIDC logins and plugins always apply. The value is one of all, any.
                nullable: true
                type: string
              serverMaxConnections:
                description: Limits the requests in progress on each server, per HAProxy pod. Further requests wait. The range is 0 to 1000000.
                type: integer
              serverMaxQueue:
                description: Limits the requests that wait for one particular server. The range is 0 to 1000000.
                type: integer
              serviceUpstream:
                description: Sends requests to the Service's cluster IP instead of its endpoints.
                type: boolean
              sharedRateLimit:
                description: Limits the requests of each client across all HAProxy pods. Requests over the limit get `limitStatus`. The entries are rates such as `10/s`, `1000/1d` or `100/m burst 20`.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              sharedRateLimitKey:
                description: What `sharedRateLimit` counts by. The default is the client's address, which also stands in for a missing header or claim. The value is `address`, `header:NAME` or `claim:NAME`.
                nullable: true
                type: string
              slowStart:
                description: Raises a new endpoint's weight from about 6 % to its full value over this time. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d. The range is 0ms to 1h.
                type: string
              targetRefs:
                description: Up to 16 objects in this namespace to which the policy applies. A policy that routes name in an `ExtensionRef` filter needs none.
                items:
                  properties:
                    group:
                      description: The API group of the target. The value is one of gateway.networking.k8s.io, networking.k8s.io.
                      type: string
                    kind:
                      description: The kind of the target. The value is one of Gateway, ListenerSet, HTTPRoute, GRPCRoute, TLSRoute, TCPRoute, Ingress.
                      type: string
                    name:
                      description: The name of the target.
                      type: string
                    sectionName:
                      description: Limits the policy to the listener or the rule of this name.
                      type: string
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              timeoutConnect:
                description: Sets `timeout connect` in the backend. Prefer `connectTimeout`, which needs no reload. The value is a duration with units, such as 500ms, 30s or 1h30m.
                type: string
              timeoutServer:
                description: Sets `timeout server` in the backend. Prefer `responseTimeout`, which needs no reload. The value is a duration with units, such as 500ms, 30s or 1h30m.
                type: string
              tlsPassthrough:
                description: Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`. Only for Ingresses.
                type: boolean
              trustedProxies:
                description: Takes the client's address and scheme from the forwarding headers of these peers, for address lists, limits, redirects and the backend. It suits a Gateway behind its own load balancer. The entries are IP addresses or networks such as 10.0.0.0/8.
                items:
                  type: string
                nullable: true
                type: array
                x-kubernetes-list-type: atomic
              tunnelTimeout:
                description: How long a WebSocket may be idle. The value is a duration with units, such as 500ms, 30s, 1h30m or 7d.
                type: string
              upstreamHost:
                description: Replaces the `Host` header for the backend. The value is one line of text with known variables.
                type: string
              useRegex:
                description: Reads every path of the Ingress as a case-insensitive regular expression, anchored at its start. Only for Ingresses.
                type: boolean
              wwwRedirect:
                description: Redirects each host's counterpart with or without `www.` to the host. Only for Ingresses.
                type: boolean
            type: object
          status:
            description: The state of the policy, as Gateway API's `PolicyStatus`.
            properties:
              ancestors:
                description: One entry for each target, and for each route that names the policy in an `ExtensionRef` filter.
                items:
                  properties:
                    ancestorRef:
                      description: The object that this entry is about.
                      properties:
                        group:
                          description: The API group of the object.
                          type: string
                        kind:
                          description: The kind of the object.
                          type: string
                        name:
                          description: The name of the object.
                          type: string
                        namespace:
                          description: The namespace of the object.
                          type: string
                        port:
                          description: The port of the listener.
                          format: int32
                          type: integer
                        sectionName:
                          description: The name of the listener or the rule.
                          type: string
                      required:
                      - name
                      type: object
                    conditions:
                      description: The conditions `Accepted` and `ResolvedRefs`.
                      items:
                        properties:
                          lastTransitionTime:
                            description: When the status last changed.
                            format: date-time
                            type: string
                          message:
                            description: The cause in a sentence.
                            type: string
                          observedGeneration:
                            description: The generation of the policy.
                            format: int64
                            type: integer
                          reason:
                            description: The cause in one word.
                            type: string
                          status:
                            description: Whether the condition holds.
                            enum:
                            - 'True'
                            - 'False'
                            - Unknown
                            type: string
                          type:
                            description: The type of the condition.
                            type: string
                        required:
                        - type
                        - status
                        - reason
                        - message
                        - lastTransitionTime
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote this entry.
                      type: string
                  required:
                  - ancestorRef
                  - controllerName
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
