# Ways in which a protected route could be open, or one tenant could affect another.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: location-on-a-regex-path
    annotations: {use-regex: true, server-snippet: "location ^~ /app/admin { deny all; }"}
    paths: ["/app(/|$)(.*)"]
    path_type: ImplementationSpecific
    requests: [{path: /app/admin/x, expect: 403}]
  - name: protected-invalid-regex
    annotations: {use-regex: true, allowlist-source-range: <net>.7}
    paths: ['/admin/\Qa.b\E']
    path_type: ImplementationSpecific
    findings: [InvalidValue]
    ingresses: [{paths: [/]}]
    requests: [{path: /admin/a.b, expect: 403}]
  - name: optional-group
    annotations: {rewrite-target: /$2}
    paths: ["/api(/v1)?/(.*)"]
    path_type: ImplementationSpecific
    requests: [{path: /api/users, expect: {saw: {path: /users}}}]
  - name: backreference-without-group
    annotations: {use-regex: true}
    paths: ['/a\1']
    path_type: ImplementationSpecific
    ingresses: [{paths: [/], namespace: <other_namespace>, age: 1}]
    findings: [InvalidValue regular expression]
    requests: [{path: /about, expect: 200}]
  - name: app-root-beside-a-wildcard
    annotations: {app-root: /x}
    paths: [/x]
    host: a.<host>
    ingresses: [{paths: [/], host: "*.<host>", namespace: <other_namespace>, age: 1}]
    requests: [{path: /other, host: a.<host>, expect: 404}, {host: b.<host>}, {path: /, host: a.<host>, expect: 302}]
  - name: canary-service-access
    paths: [/]
    service_annotations: {canary: {haproxy-ingress.github.io/allowlist-source-range: <net>.7}}
    ingresses: [{paths: [/], service: canary, annotations: {canary: true, canary-weight: 100}}]
    requests: [{path: /, expect: {backend: app}}]
  - name: canary-unenforced-access
    paths: [/]
    ingresses: [{paths: [/], service: canary, annotations: {canary: true, canary-weight: 100, oauth: x}}]
    findings: [InvalidValue]
    requests: [{path: /, expect: {backend: app}}]
  - name: identity-header-spellings
    annotations: {auth-tls-secret: ca, auth-tls-verify-client: optional}
    tls: true
    secrets: {ca: {ca.crt: <client_ca>}}
    requests: [{scheme: https, headers: {ssl-client_cert: forged}, expect: {saw: {headers: {ssl-client_cert: null}}}}]
  - name: exempt-path
    annotations: {haproxy-ingress.github.io/oauth: oauth2_proxy}
    paths: [/]
    ingresses: [{paths: [/oauth2], service: login}]
    requests: [{path: "/admin/..%2Foauth2x", expect: {status: 302, backend: none}}]
  - name: variable-growth
    annotations:
      configuration-snippet: |
        set $a "0123456789abcdef";
        set $a "$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a";
        set $a "$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a";
        set $a "$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a";
        set $a "$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a";
        set $a "$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a$a";
        if ($a != "") { return 418; }
    requests: [{expect: 500}]
  - name: unanchored-backtracking
    annotations:
      configuration-snippet: |
        if ($http_x_a ~ "(?=a)(a|a){1,12}\d") { return 403; }
    requests:
      - {headers: {x-a: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, expect: 500}
      - {headers: {x-a: a1}, expect: 403}
  - name: encoded-slash
    without: [ingress-nginx]
    annotations: {haptic.rs/allow-list: <net>.7}
    paths: [/admin]
    ingresses: [{paths: [/]}]
    requests: [{path: ["/admin%2Fx", "/x/..%2Fadmin/x"], expect: 403}]
  - name: exempt-path-encoded
    without: [ingress-nginx]
    annotations: {haproxy-ingress.github.io/oauth: oauth2_proxy}
    paths: [/]
    ingresses: [{paths: [/oauth2], service: login}]
    requests: [{path: "/admin/..%2Foauth2/x", expect: {status: 302, backend: none}}]
  - name: default-secret-for-another-option
    without: [ingress-nginx]
    settings: {default_annotations: {haptic.rs/basic-auth-secret: operator/users}}
    secrets: {operator/users: {auth: "alice:<apr1>", ca.crt: <client_ca>}}
    annotations: {haptic.rs/client-ca-secret: operator/users}
    findings: [ReferenceNotPermitted]
    requests: [{user: "alice:secret", expect: 403}]
  - name: service-access-with-invalid-key
    annotations: {haptic.rs/backend-protocol: bad}
    paths: [/admin]
    service_annotations: {app: {haproxy-ingress.github.io/allowlist-source-range: <net>.7}}
    ingresses: [{paths: [/], service: other}]
    findings: [InvalidValue backend-protocol]
    requests: [{path: /admin, expect: 403}]
