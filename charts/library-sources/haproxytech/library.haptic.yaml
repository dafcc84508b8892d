# Maps the annotations of the HAProxy Technologies controller (3.2) onto the options of the library `annotations`.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: haproxytech
spec:
  revision: "1"
  requires: {libraries: [annotations]}
  extraContext:
    connect_timeout: 5s
    annotation_forms:
      haproxytech-boolean: {expected: "true or false"}
      haproxytech-rewrite: {expected: "lines of the form `PATH` or `REGEX PATH`, with `\\1` for a group"}
      haproxytech-origin: {expected: "`*`, or regular expressions, separated by spaces"}
      haproxytech-check: {expected: "`PATH`, `METHOD PATH` or `METHOD PATH VERSION`"}
    annotation_vocabularies:
      haproxytech:
        rank: 20
        prefixes: [haproxy.org/, haproxy.com/]
        fallback_prefixes: [ingress.kubernetes.io/, /]
        finish: haproxytech-options
        defaults:
          path-type: begin
          trim-path-slash: true
          https-redirect: tls
          redirect-by-own-tls: true
          default-backend-for-all: true
          basic-auth-forward: true
          affinity-private: true
          https-redirect-code: 302
          limit-status: 403
          basic-auth-realm: Protected Content
          cors-max-age: 5000
        keys:
          # Paths and hosts
          path-rewrite: {option: replace-path, form: haproxytech-rewrite, text: "Replaces the whole path, or only the paths that match a regular expression. The lines apply one after the other."}
          ssl-passthrough: {option: tls-passthrough, form: haproxytech-boolean, access: true, reload: true, service: true, text: "Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`. On a Service, it closes the Service's routes."}
          route-acl: {class: unsupported, access: true, service: only, text: Routes to the Service only if a HAProxy condition holds. Use `haptic.rs/canary` or an HTTPRoute.}
          # Redirects
          ssl-redirect: {option: https-redirect, form: haproxytech-boolean, text: Redirects HTTP to HTTPS. It is on by default if the Ingress has a TLS entry.}
          ssl-redirect-code: {option: https-redirect-code, values: &codes {"301": 301, "302": 302, "303": 303, "307": 307, "308": 308}, text: The status of the HTTPS redirect. The default is 302.}
          ssl-redirect-port: {option: https-redirect-port, form: integer, min: 1, max: 65535, text: "The port in the HTTPS redirect. The default is the setting `public_https_port`, not 8443."}
          request-redirect: {option: haproxytech-redirect, pattern: "(?:https?://)?[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?(?::[0-9]{1,5})?", expected: HOST or HOST:PORT, text: "Redirects every request to this host, with the same path and query."}
          request-redirect-code: {option: redirect-code, values: *codes, text: The status of `request-redirect`. The default is 302.}
          # Headers
          set-host: {option: upstream-host, form: haproxy-format, text: Replaces the `Host` header for the backend.}
          request-set-header: {option: request-headers, form: haproxy-headers, class: approximated, text: Sets request headers. Common sample fetches are translated., difference: A new `Host` does not change the route.}
          response-set-header: {option: response-headers, form: haproxy-headers, text: Sets response headers. Common sample fetches are translated.}
          forwarded-for: {option: haproxytech-forwarded-for, form: haproxytech-boolean, service: true, class: approximated, text: Sends the client's address in `X-Forwarded-For`. It is on by default., difference: "The client's own header is dropped unless it comes from `trusted_proxies`. With `false`, the backend gets none."}
          src-ip-header: {option: client-address-header, form: name, access: true, text: "Takes the client's address from this header. Every client can set it, so prefer the setting `trusted_proxies`."}
          # CORS
          cors-enable: {option: cors, form: haproxytech-boolean, text: Sets the CORS headers on responses.}
          cors-respond-to-options: {option: cors-preflight, form: haproxytech-boolean, text: "Answers preflight requests with 204. By default, the backend gets them."}
          cors-allow-origin: {option: haproxytech-origin, form: haproxytech-origin, access: true, text: "Allows the origins that contain a match of this expression. The default is `*`."}
          cors-allow-methods: {option: cors-methods, form: names, text: The allowed methods. The default is `*`.}
          cors-allow-headers: {option: cors-headers, form: names, text: The allowed request headers. The default is `*`.}
          cors-allow-credentials: {option: cors-credentials, form: haproxytech-boolean, text: Allows requests with credentials.}
          cors-max-age: {form: haproxy-time, text: How long a browser may cache the preflight response. The default is `5s`.}
          # Limits
          rate-limit-requests: {option: haproxytech-requests, form: integer, min: 1, max: 1000000, class: approximated, text: Limits the requests of each client address in a period., difference: "Each Ingress has its own count, and rejected requests do not count. The allowance refills continuously."}
          rate-limit-period: {option: haproxytech-period, form: haproxy-time, min: 1, max: 86400000, text: The period of the limit. The default is `1s`.}
          rate-limit-status-code: {option: limit-status, form: integer, min: 400, max: 599, text: The status for requests over the limit. The default is 403.}
          rate-limit-whitelist: {option: limit-exempt, form: networks, text: The clients to which the limit does not apply. Pattern files (`patterns/NAME`) are not supported.}
          rate-limit-size: {class: no-effect, text: All limits share their storage.}
          # Access control
          allow-list: {form: networks, access: true, text: Rejects all other clients with 403. Pattern files (`patterns/NAME`) are not supported.}
          whitelist: {option: haproxytech-whitelist, form: networks, access: true, text: "The older name of `allow-list`, which wins if both are set."}
          allowlist: {option: haproxytech-allowlist, form: networks, access: true, text: The Go HAPTIC's name for `allow-list`.}
          deny-list: {form: networks, access: true, text: Rejects these clients with 403. Pattern files (`patterns/NAME`) are not supported.}
          blacklist: {option: haproxytech-blacklist, form: networks, access: true, text: "The older name of `deny-list`, which wins if both are set."}
          denylist: {option: haproxytech-denylist, form: networks, access: true, text: The Go HAPTIC's name for `deny-list`.}
          auth-type: {option: basic-auth-format, values: {basic-auth: map, basic: htpasswd}, access: true, text: "`basic-auth` reads one key for each user from `auth-secret`. `basic`, as other controllers write it, reads a password file from the key `auth`."}
          auth-secret: {option: basic-auth-secret, form: secret, access: true, class: approximated, text: The Secret with the users and password hashes., difference: "Without `auth-type`, a password is still required, as with `basic`."}
          auth-realm: {option: basic-auth-realm, form: text, text: The realm in the password prompt. The default is `Protected Content`.}
          client-ca: {class: unsupported, access: true, text: It is a global key of the original controller. Use `haptic.rs/client-ca-secret`.}
          ssl-certificate: {class: no-effect, text: It is a global key of the original controller. Use `spec.tls` or the setting `default_certificate`.}
          # Backends
          server-ssl: {option: haproxytech-ssl, form: haproxytech-boolean, service: true, class: approximated, text: Connects to the backend with TLS., difference: The protocol is not negotiated. It is HTTP/1.1 unless `server-proto` is set.}
          server-proto: {option: haproxytech-h2, values: {h2: true}, service: true, text: Uses HTTP/2 for the backend.}
          server-ca: {option: backend-ca-secret, form: secret, access: true, reload: true, service: true, class: approximated, text: "Connects with TLS, and verifies the backend's certificate with the Secret's `tls.crt`.", difference: "The certificate must also be valid for `SERVICE.NAMESPACE.svc`, or for `haptic.rs/backend-server-name`."}
          server-crt: {option: backend-client-secret, form: secret, service: true, text: "Connects with TLS, and presents the Secret's certificate to the backend."}
          send-proxy-protocol: {option: proxy-protocol, values: {proxy: v1, proxy-v1: v1, proxy-v2: v2, proxy-v2-ssl: v2-ssl, proxy-v2-ssl-cn: v2-ssl-cn}, service: true, text: Sends a PROXY protocol header to the backend.}
          load-balance: {option: haproxytech-balance, form: haproxy-balance, service: true, class: approximated, text: Selects the balancing algorithm. The default is `roundrobin`., difference: "Hashes are consistent. `static-rr` is `roundrobin`, and `whole` is the only modifier with an effect."}
          cookie-persistence: {option: affinity-cookie, form: name, service: true, class: approximated, text: Keeps a client on one server with a cookie of this name., difference: &cookie "The cookie has other values, so sessions are balanced once more after the migration. It is `HttpOnly`, and `Secure` on HTTPS."}
          cookie-persistence-no-dynamic: {option: haproxytech-cookie, form: name, service: true, class: approximated, text: "The same as `cookie-persistence`, which wins if both are set.", difference: *cookie}
          pod-maxconn: {option: server-max-connections, form: integer, max: 1000000, service: true, class: approximated, text: Limits the requests in progress on each server. Further requests wait., difference: The limit applies to each HAProxy pod. Divide it by the number of pods yourself.}
          backend-config-snippet: {option: backend-directives, form: lines, service: true, reload: true, text: "Adds HAProxy directives to the backend. It requires `templating.rawText: Allowed`. Otherwise, directives that could restrict access close the routes."}
          cr-backend: {class: unsupported, access: true, service: true, text: "Takes the backend's settings from a `Backend` object, which may have access rules. Use annotations."}
          abortonclose: {class: unsupported, harmless: ["false"], service: true, text: "Set `option abortonclose` in the hook `defaults`."}
          standalone-backend: {class: no-effect, service: true, text: Ingresses never share a backend.}
          scale-server-slots: &slots {class: no-effect, service: true, text: "haptic adds servers at run time, without spare slots."}
          server-slots: *slots
          servers-increment: *slots
          # Health checks
          check: {form: haproxytech-boolean, service: true, text: Enables TCP health checks of the endpoints. Checks are off unless one of the four keys for them is set. Endpoints that are not ready never get traffic.}
          check-http: {option: check-request, form: haproxytech-check, service: true, reload: true, class: approximated, text: Checks the endpoints with this request. The default method is OPTIONS., difference: The version and any headers after it are ignored.}
          check-interval: {form: haproxy-time, min: 100, service: true, text: The interval of the health checks. The default is `2s`.}
          timeout-check: {option: check-timeout, form: haproxy-time, min: 1, service: true, reload: true, text: The timeout for the response to a health check.}
          # Timeouts
          timeout-server: {option: response-timeout, form: haproxy-time, min: 1, service: true, text: How long the backend may be silent. The default is `50s`.}
          timeout-connect: {option: connect-timeout, form: haproxy-time, min: 1, class: approximated, text: The timeout for connecting to the backend. The default is `5s`., difference: &global The original controller reads it only from its ConfigMap.}
          timeout-queue: {option: queue-timeout, form: haproxy-time, min: 1, class: approximated, text: How long a request may wait for a server that is at `pod-maxconn`., difference: *global}
          timeout-tunnel: {option: tunnel-timeout, form: haproxy-time, min: 1, class: approximated, text: How long a WebSocket may be idle. The default is `1h`., difference: *global}
          timeout-client: {class: no-effect, text: It applies to all routes. Use the setting `client_timeout`.}
          timeout-http-request: {class: no-effect, text: It applies to all routes. Use the setting `request_timeout`.}
          timeout-http-keep-alive: {class: no-effect, text: It applies to all routes. Use the setting `keep_alive_timeout`.}
          timeout-client-fin: &half-closed {class: no-effect, text: It applies to all routes. Set it in the hook `defaults`.}
          timeout-server-fin: *half-closed
          # Logs
          request-capture: &capture {class: unsupported, text: All routes have one log format. Use the setting `access_log.request_headers`.}
          request-capture-len: *capture
