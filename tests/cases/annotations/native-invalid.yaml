# Invalid values of native annotations.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
cases:
  - name: skipped-keys
    annotations:
      replace-prefix: relative
      replace-path: "( /a"
      redirect: https://example.test/$unknown
      app-root: /
      https-redirect-port: 70000
      limit-status: 200
      limit-exempt: 10.0.0.0/33
      response-timeout: "30"
      connect-timeout: 0s
      retries: 101
      affinity-cookie-path: /a; Domain=evil.test
      error-statuses: "200"
      fallback-service: a/b/c
      mirror-url: ftp://example.test/
      response-headers: "X-Valid: applied"
    findings:
      - InvalidValue haptic.rs/replace-prefix ... relative ... a path
      - InvalidValue haptic.rs/replace-path
      - InvalidValue haptic.rs/redirect ... unknown
      - InvalidValue haptic.rs/app-root
      - InvalidValue haptic.rs/https-redirect-port ... 65535
      - InvalidValue haptic.rs/limit-status
      - InvalidValue haptic.rs/limit-exempt
      - InvalidValue haptic.rs/response-timeout
      - InvalidValue haptic.rs/connect-timeout
      - InvalidValue haptic.rs/retries
      - InvalidValue haptic.rs/affinity-cookie-path
      - InvalidValue haptic.rs/error-statuses
      - InvalidValue haptic.rs/fallback-service
      - InvalidValue haptic.rs/mirror-url
    forbidden_findings: [RouteClosed]
    requests:
      - {path: [/, /a], scheme: both, expect: {saw: {headers: {host: "~^<host>"}}, headers: {x-valid: applied}}}

  - name: limits-close
    ingresses:
      - {paths: [/body], annotations: {max-body-size: 10 megs}}
      - {paths: [/rate], annotations: {rate-limit: 10 per second}}
      - {paths: [/connections], annotations: {connection-limit: -1}}
      - {paths: [/], service: other}
    findings:
      - InvalidValue haptic.rs/max-body-size ... 10 megs ... 10MB
      - InvalidValue haptic.rs/rate-limit
      - InvalidValue haptic.rs/connection-limit
      - RouteClosed
    requests:
      - {path: [/body, /rate, /connections], expect: 403}
      - {path: /, expect: {backend: other}}

  - name: redirect-applies
    ingresses:
      - {paths: [/plain], annotations: {https-redirect: ture}}
      - {paths: [/options], annotations: {https-redirect: ture, response-headers: "X-Valid: applied"}}
    findings: [InvalidValue haptic.rs/https-redirect]
    forbidden_findings: [RouteClosed]
    requests:
      - {path: [/plain, /options], scheme: http, expect: {status: 308, backend: none}}
      - {path: [/plain, /options], scheme: https, expect: {backend: app}}

  - name: skipped-keys-of-ingresses
    annotations: {use-regex: maybe, path-type: glob, host-aliases: not/a/host}
    findings:
      - InvalidValue haptic.rs/use-regex ... maybe ... true or false
      - InvalidValue haptic.rs/path-type ... glob ... prefix
      - InvalidValue haptic.rs/host-aliases
    forbidden_findings: [RouteClosed]
    requests:
      - {path: [/, /a], scheme: both}

  - name: unknown-key
    annotations_only: Every unknown field of a policy closes its routes.
    annotations: {max-body-sise: 1}
    findings: [InvalidValue warning ... haptic.rs/max-body-sise]
    requests:
      - {body: 100}

  - name: header-edits-close-their-routes
    ingresses:
      - {paths: [/a], annotations: {upstream-host: "a\nb"}}
      - {paths: [/b], annotations: {request-headers: no colon}}
      - {paths: [/c], annotations: {remove-request-headers: "X-User, Host"}}
      - {paths: [/d], annotations: {response-headers: "X-Frame-Options: $unknown"}}
      - {paths: [/e], annotations: {remove-response-headers: a:b}}
      - {paths: [/f], annotations: {fixed-response-status: 4030}}
      - {namespace: <other_namespace>, service: other}
    findings:
      - RouteClosed
      - InvalidValue haptic.rs/upstream-host
      - InvalidValue haptic.rs/request-headers
      - InvalidValue haptic.rs/remove-request-headers ... cannot be removed
      - InvalidValue haptic.rs/response-headers
      - InvalidValue haptic.rs/remove-response-headers
      - InvalidValue haptic.rs/fixed-response-status
    requests:
      - {path: [/a, /b, /c, /d, /e, /f], expect: 403}
      - {path: /z, expect: {backend: other}}

  - name: empty-header-edits
    annotations: {upstream-host: "", request-headers: "", remove-response-headers: ""}
    forbidden_findings: [RouteClosed]
    requests: [{expect: {backend: app}}]

  - name: access-keys-close-their-routes
    secrets: {users: {auth: "alice:<apr1>"}}
    ingresses:
      - {paths: [/a], annotations: {allow-list: "<client>, 10.0.0.256"}}
      - {paths: [/b], annotations: {allow-list: ""}}
      - {paths: [/c], annotations: {deny-list: example.test}}
      - {paths: [/d], annotations: {basic-auth-secret: Not A Name}}
      - {paths: [/e], annotations: {basic-auth-secret: users, basic-auth-format: digest}}
      - {paths: [/f], annotations: {auth-url: login.test/verify}}
      - {paths: [/g], annotations: {auth-url: &url "http://<auth>/verify", auth-method: FETCH}}
      - {paths: [/h], annotations: {auth-url: *url, auth-request-headers: no colon}}
      - {paths: [/i], annotations: {auth-url: *url, auth-response-headers: "X-User: root"}}
      - {paths: [/j], annotations: {default-auth: perhaps}}
      - {paths: [/k], annotations: {allow-list: <client>, satisfy: some}}
      - {paths: [/o], annotations: {client-address-header: X Client}}
      - {paths: [/p], annotations: {cors: true, cors-origins: app.example}}
      - {paths: [/q], annotations: {cors: true, cors-origin-pattern: "["}}
      - {namespace: <other_namespace>, service: other}
    findings:
      - RouteClosed
      - InvalidValue haptic.rs/allow-list
      - InvalidValue haptic.rs/deny-list
      - InvalidValue haptic.rs/basic-auth-secret
      - InvalidValue haptic.rs/basic-auth-format
      - InvalidValue haptic.rs/auth-url
      - InvalidValue haptic.rs/auth-method
      - InvalidValue haptic.rs/auth-request-headers
      - InvalidValue haptic.rs/auth-response-headers
      - InvalidValue haptic.rs/default-auth
      - InvalidValue haptic.rs/satisfy
      - InvalidValue haptic.rs/client-address-header
      - InvalidValue haptic.rs/cors-origins
      - InvalidValue haptic.rs/cors-origin-pattern
    requests:
      - path: [/a, /b, /c, /d, /e, /f, /g, /h, /i, /j, /k, /o, /p, /q]
        scheme: both
        user: alice:secret
        headers: {Cookie: session=alice}
        expect: 403
      - {path: /z, scheme: both, expect: {backend: other}}

  - name: access-keys-of-ingresses-close-their-routes
    secrets: {ca: {ca.crt: <client_ca>}}
    ingresses:
      - {paths: [/a], annotations: {client-ca-secret: a/b/c}}
      - {paths: [/b], annotations: {client-ca-secret: ca, client-certificate: never}}
      - {paths: [/c], annotations: {client-ca-secret: ca, client-subject-pattern: (}}
      - {paths: ["/d[0-9]"], annotations: {use-regex: true, allow-list: nonsense}}
      - {namespace: <other_namespace>, service: other}
    findings:
      - RouteClosed
      - InvalidValue haptic.rs/client-ca-secret
      - InvalidValue haptic.rs/client-certificate
      - InvalidValue haptic.rs/client-subject-pattern
      - InvalidValue haptic.rs/allow-list
    requests:
      - {path: [/a, /b, /c, /d1], scheme: both, expect: 403}
      - {path: /z, scheme: both, expect: {backend: other}}

  # Such a value fails the whole Ingress. Its paths must not fall through to the unprotected one.
  - name: backend-keys-on-protected-routes
    annotations_only: A policy closes the routes, so that the Ingress does not fail.
    ingresses:
      - {paths: [/a], annotations: {allow-list: <net>.7, backend-protocol: heavy}}
      - {paths: [/b], annotations: {auth-url: *url, backend-server-name: a_b}}
      - {paths: [/c], annotations: {allow-list: <net>.7, backend-ca-secret: A}}
      - {paths: [/d], annotations: {allow-list: <net>.7, backend-protocol: gopher}}
      - {paths: [/e], annotations: {allow-list: <net>.7, backend-snippet: retries 1}}
      - {paths: [/f], annotations: {allow-list: <net>.7, tls-passthrough: true}}
      - {paths: [/g], annotations: {allow-list: <net>.7, request-header: "a\nb"}}
      - {paths: [/]}
    findings: [RouteClosed, InvalidValue haptic.rs/backend-protocol, InvalidValue, UnsafeValue ingress-5, InvalidValue haptic.rs/request-header]
    requests:
      - {path: [/a, /b, /c, /d, /e, /f, /g], scheme: both, expect: 403}
      - {path: /z}
