# A protected route stays closed however its path is spelt, and whichever part of its Ingress fails.
prefix: haptic.rs/
anchors:
  open: &open {paths: [/], service: other, age: 1}
  listed: &listed {allow-list: <net>.7}
cases:
  - name: readings-of-a-path
    annotations: *listed
    paths: [/admin, /@me, "/v1/users:export", /%24pay]
    ingresses: [*open]
    requests:
      - path: [/admin/x%2F..%2F..%2Fhome, /home/..%2Fadmin, /admin%2F..%2Fhome, /%2Fadmin, /%40me, /v1/users%3Aexport, /$pay, /%24pay,
          "/admin;a=1", "/home/..;/admin", /home/..%5Cadmin, /admin%5Cx, /%61dmin%2fx]
        scheme: both
        expect: 403
      - {path: [/home/a%2Fb, "/home;a=1", /%40you, /administrator%2Fx], expect: {backend: other}}
      - {path: /%40me, source: 7, expect: {backend: app, saw: {path: /%40me}}}
  - name: readings-of-a-fixed-denial
    annotations: {fixed-response-status: 403}
    paths: [/admin]
    ingresses: [*open, {paths: [/hidden], annotations: {fixed-response-status: 404}}, {paths: [/down], annotations: {fixed-response-status: 503}}]
    requests:
      - {path: [/admin, "/admin;a", /home/..%2Fadmin, /admin%5Cx], expect: 403}
      - {path: "/hidden;a", expect: {status: 404, backend: none}}
      - {path: ["/home;a", "/down;a"], expect: {backend: other}}
  - name: readings-of-a-pattern
    conversion_note: only one of its readings
    annotations: {<<: *listed, use-regex: true}
    paths: ["/v[0-9]/admin"]
    path_type: ImplementationSpecific
    ingresses: [*open]
    requests:
      - {path: ["/v1;a/admin", /v1/admin/x%2F..%2F..%2F..%2Fhome], expect: {status: 400, backend: none}}
      - {path: "/v1/home;a", expect: {backend: other}}
  - name: readings-with-two-guards
    annotations: *listed
    paths: [/admin]
    ingresses: [{paths: [/staff], annotations: {allow-list: <net>.8}}]
    requests: [{path: /admin/x%2F..%2F..%2Fstaff, source: 8, expect: {status: 400, backend: none}}]
  - name: invalid-pattern
    annotations: {<<: *listed, use-regex: true}
    paths: ["/(admin|ops)/{id}"]
    path_type: ImplementationSpecific
    ingresses: [*open, {paths: [/neighbour], namespace: <other_namespace>}]
    findings: [InvalidValue regular expression, RouteClosed]
    requests:
      - {path: [/admin/1, /ops/1], expect: 403}
      - {path: /neighbour, expect: 200}
  - name: unusable-deny-snippet
    annotations: {backend-snippet: "http-request deny unless { src <net>.7 }"}
    paths: [/admin]
    ingresses: [*open]
    findings: [UnsafeValue]
    requests: [{path: /admin, expect: 403}, {path: /, expect: {backend: other}}]
  - name: misspelt-key
    annotations: {allowlist: <net>.7}
    findings: [InvalidValue did you mean haptic.rs/allow-list]
    requests: [{expect: 403}]
  - name: misspelt-foreign-key
    annotations_only: It has keys of ingress-nginx.
    annotations: {nginx.ingress.kubernetes.io/whitelist-source-ranges: <net>.7}
    findings: [InvalidValue did you mean nginx.ingress.kubernetes.io/whitelist-source-range]
    requests: [{expect: 403}]
  - name: alias-of-a-sibling
    annotations: *listed
    paths: [/admin]
    ingresses: [{<<: *open, annotations: {host-aliases: alias.<host>}}]
    requests:
      - {path: [/admin, /x/..%2Fadmin], host: alias.<host>, expect: 403}
      - {path: /admin, host: alias.<host>, source: 7, expect: {backend: app}}
      - {path: /, host: alias.<host>, expect: {backend: other}}
  - name: wider-open-pattern
    annotations: *listed
    paths: [/admin]
    ingresses: [{paths: ["/[a-z]+/.*"], path_type: ImplementationSpecific, service: other, annotations: {use-regex: true}}]
    requests: [{path: /admin/users, expect: 403}, {path: /home/users, expect: {backend: other}}]
  - name: rewrite-makes-dot-segments
    annotations: {replace-prefix: /public, path-type: begin}
    paths: [/files]
    path_type: ImplementationSpecific
    ingresses: [{paths: ["/docs(.*)"], path_type: ImplementationSpecific, annotations: {use-regex: true, rewrite-target: /public/$1}}]
    requests:
      - {path: [/files../admin, /docs../admin, /files..%2Fadmin], expect: {status: 400, backend: none}}
      - {path: /files/a..b, expect: {saw: {path: /public/a..b}}}
  - name: lower-case-method
    annotations_only: It has keys of ingress-nginx.
    annotations: {nginx.ingress.kubernetes.io/configuration-snippet: "if ($request_method = DELETE) { return 403; }"}
    requests: [{method: DELETE, expect: 403}, {method: delete, expect: {status: 400, backend: none}}]
  - name: location-with-unresolved-dots
    annotations_only: It has keys of ingress-nginx.
    annotations: {nginx.ingress.kubernetes.io/server-snippet: "location /admin { deny all; }"}
    requests: [{path: /admin/x%2F..%2F..%2Fhome, expect: {status: 400, backend: none}}]
  - name: header-spellings
    without: [ingress-nginx]
    annotations: {request-headers: "X-User-Role: guest"}
    requests:
      - headers: {X-User_Role: admin, X_User-Role: admin, X-Real_IP: 192.0.2.1, X-Other_Name: kept}
        expect: {saw: {headers: {x-user-role: guest, x-user_role: null, x_user-role: null, x-real_ip: null, x-other_name: kept}}}
  - name: two-deny-lists
    annotations_only: It has keys of ingress-nginx.
    annotations: {deny-list: <net>.8, nginx.ingress.kubernetes.io/denylist-source-range: <net>.7}
    requests: [{source: 7, expect: 403}, {source: 8, expect: 403}, {source: 9, expect: 200}]
  - name: address-from-a-replaced-header
    annotations: {client-address-header: X-Forwarded-For, allow-list: "<net>.100,192.0.2.0/24"}
    requests:
      - {headers: {X-Forwarded-For: 198.51.100.7}, expect: 403}
      - {headers: {X-Forwarded-For: "198.51.100.7:4711"}, expect: 403}
      - {headers: {X-Forwarded-For: "198.51.100.7, 192.0.2.7"}, source: 9, expect: 200}
  - name: large-response-header
    annotations: {response-headers: "Content-Security-Policy: <x1000><x1000><x1000>\nX-Host: ${host}<x1000><x1000><x1000>"}
    requests:
      - {headers: {Mock-Size: 200000}, expect: {headers: {content-security-policy: <x1000><x1000><x1000>, x-host: "~x{3000}$"}}}
  - name: large-request-header
    annotations: {request-headers: "X-Fixed: <x1000><x1000><x1000>\nX-Host: ${host}<x1000><x1000><x1000>"}
    requests:
      - {body: 200000, expect: {saw: {headers: {x-fixed: <x1000><x1000><x1000>, x-host: "~x{3000}$"}, body: 200000}}}
  - name: edit-that-does-not-fit
    annotations:
      request-headers: "X-Copy: $http_x_in$http_x_in$http_x_in$http_x_in$http_x_in$http_x_in$http_x_in"
      response-headers: "X-Copy: $http_x_out$http_x_out$http_x_out$http_x_out$http_x_out$http_x_out$http_x_out"
    requests:
      - {headers: {X-In: <x8000>}, expect: {status: 500, backend: none}}
      - {headers: {X-Out: <x8000>}, expect: 500}
      - {headers: {X-In: a, X-Out: b}, expect: {headers: {x-copy: bbbbbbb}, saw: {headers: {x-copy: aaaaaaa}}}}
  - name: quadratic-patterns
    annotations_only: It has keys of ingress-nginx.
    annotations:
      nginx.ingress.kubernetes.io/server-snippet: |
        location ~* [a-z0-9_-]+\.(bak|old)$ { deny all; }
        location ~* [a-z0-9_-]+\.(?!tmp)(sql|env)$ { deny all; }
    requests:
      - {path: /<x8000><x8000><x8000>.y, expect: {status: 500, backend: none}}
      - {path: /<x100>.env, expect: 403}
      - {path: /<x100>.y, expect: 200}
  - name: anchored-pattern-with-a-long-path
    annotations: {use-regex: true, rewrite-target: /$2}
    paths: ["/app(/|$)(.*)", "/a[0-9]+/.*"]
    path_type: ImplementationSpecific
    ingresses: [*open]
    requests:
      - {path: /app/<x8000><x8000>, expect: {saw: {path: /<x8000><x8000>}}}
      - {path: /a/<x8000><x8000>, expect: {backend: other}}
  - name: auth-loop
    annotations: {auth-url: "http://<host>:8080/", auth-request-headers: "X-Haptic-Depth: 0"}
    requests: [{expect: {status: 500, backend: none}}]
  - name: mirror-loop
    annotations: {mirror-url: "http://<host>:8080/", remove-request-headers: X-Haptic-Copy}
    requests: [{expect: {saw: {count: [1, 2]}}}]
  - name: own-listeners
    host: a.<host>
    annotations: {auth-url: "http://<net>.1:8080/", auth-request-headers: "Host: open.<host>"}
    ingresses:
      - {host: b.<host>, annotations: {auth-url: "http://other.<host>:8080/", auth-request-headers: "Host: open.<host>"}}
      - {host: c.<host>, annotations: {auth-url: "http://open.<host>:8080/"}}
      - {host: open.<host>, service: other}
    requests:
      - {host: a.<host>, expect: {status: 500, backend: none}}
      - {host: b.<host>, expect: {status: 500, backend: none}}
      - {host: c.<host>, expect: 200}
  - name: unspecified-addresses
    annotations_only: The check does not depend on the kind of route, and `own-listeners` covers the ports of Gateways.
    host: d.<host>
    annotations: {auth-url: "http://0.0.0.0:8080/"}
    ingresses:
      - {host: e.<host>, annotations: {auth-url: "http://[::ffff:0:0]:8080/"}}
    requests:
      - {host: d.<host>, expect: {status: 500, backend: none}}
      - {host: e.<host>, expect: {status: 500, backend: none}}
  - name: shared-host
    annotations_only: It is about the hosts of Ingresses, and not about an option.
    paths: [/, /login]
    annotations: {cors: true}
    ingresses: [{paths: [/login], path_type: Exact, namespace: <other_namespace>, service: other}]
    requests: [{path: /login, expect: {backend: other}}]
  - name: newer-wildcard-ca
    host: a.<host>
    tls: true
    annotations: {client-ca-secret: ca}
    secrets: {ca: {ca.crt: <client_ca>}, <other_namespace>/ca: {ca.crt: <other_ca>}}
    ingresses: [{host: "*.<host>", tls: true, namespace: <other_namespace>, annotations: {client-ca-secret: ca}}]
    requests:
      - {scheme: https, host: a.<host>, certificate: alice, expect: {backend: app}}
      - {scheme: https, host: a.<host>, certificate: mallory, expect: 0}
  - name: untrusted-hosts
    settings: &untrusted {untrusted_tenants: true, external_names: {allowed_networks: []}}
    host: [<host>, "*.w.<host>"]
    annotations: {cors: true}
    ingresses:
      - {paths: [/login], path_type: Exact, namespace: <other_namespace>, service: other}
      - {host: r.<host>, namespace: <other_namespace>, service: other, annotations: {host-aliases: x.w.<host>, redirect-from: y.w.<host>}}
    findings: [RouteConflict belongs to the namespace]
    requests:
      - {path: /login, expect: {backend: app}}
      - {host: x.w.<host>, expect: {backend: app}}
      - {host: y.w.<host>, expect: {backend: app}}
      - {host: r.<host>, expect: {backend: other}}
  - name: untrusted-newer-wildcard
    annotations_only: It is about the hosts of Ingresses, and not about an option.
    settings: *untrusted
    host: a.<host>
    paths: [/app]
    annotations: {cors: true}
    ingresses: [{host: "*.<host>", namespace: <other_namespace>, service: other}]
    requests: [{host: a.<host>, path: /login, expect: 404}, {host: b.<host>, expect: {backend: other}}]
  - name: untrusted-urls
    settings: *untrusted
    annotations: {auth-url: "http://<auth>/"}
    ingresses: [{paths: [/service], annotations: {auth-url: "http://login.<namespace>.svc:9000/"}}]
    findings: [ReferenceNotPermitted private address, RouteClosed]
    requests: [{expect: 403}, {path: /service, expect: 401}]
  - name: identity-header-of-the-default-auth
    settings: {default_annotations: {haptic.rs/auth-url: "http://<auth>/", haptic.rs/auth-response-headers: X-User}}
    annotations: {auth-response-headers: X-Email}
    requests: [{headers: {Authorization: Bearer ann, X-User: eve}, expect: {saw: {headers: {x-user: ann, x-email: ann@example.test}}}}]

  - name: spellings-of-a-rate-limit
    without: &native [ingress-nginx, haproxytech, haproxy-ingress, nginx]
    annotations: {rate-limit: 1/1h}
    paths: [/api/login]
    ingresses: [*open]
    requests:
      - {path: /api/login, expect: {backend: app}}
      - {path: [/api%2Flogin, /api%2flogin/, "/api/login;a", /x%2F..%2Fapi/login], expect: 429}
      - {path: /api%2Fother, expect: {backend: other}}

  - name: spellings-with-only-base-ssl-and-ingress
    without: [routing, route-policies, route-access, route-rules, annotation-routes, annotations, ingress-nginx, haproxytech,
      haproxy-ingress, nginx]
    annotations: *listed
    paths: [/api/login]
    ingresses:
      - {paths: [/api/closed], annotations: {basic-auth-secret: absent}}
      - *open
    findings: [UnresolvedReference absent, RouteClosed]
    requests:
      - {path: [/api/login, /api%2Flogin, /api/closed, /api%2Fclosed, /x/..%2Fapi/closed], expect: 403}
      - {path: /api/login, source: 7, expect: {backend: app}}
      - {path: /api%2Fother, expect: {backend: other}}

  - name: spellings-of-a-body-limit
    without: *native
    annotations: {max-body-size: 1k}
    paths: [/api/upload]
    ingresses: [*open]
    requests:
      - {path: [/api%2Fupload, "/api/upload;a"], body: 2000, expect: 413}
      - {path: /api%2Fupload, body: 500, expect: {backend: app}}
      - {path: /api%2Fother, body: 2000, expect: {backend: other}}

  - name: key-on-the-namespace
    annotations_only: The key is on the Namespace.
    objects:
      - {apiVersion: v1, kind: Namespace, metadata: {name: <namespace>, annotations: {haptic.rs/allow-list: <net>.7}}}
    paths: [/]
    ingresses:
      - {paths: [/copy], annotations: *listed}
    findings: [InvalidValue haptic.rs/allow-list on Namespace, RouteClosed]
    requests:
      - {source: 7, expect: 403}
      - {path: /copy, source: 7, expect: {backend: app}}
      - {path: /copy, expect: 403}

  - name: key-on-the-class
    annotations_only: The key is on the IngressClass.
    objects:
      - apiVersion: networking.k8s.io/v1
        kind: IngressClass
        metadata: {name: listed, annotations: {haptic.rs/allow-list: <net>.7}}
        spec: {controller: haptic.rs/ingress}
    spec: {ingressClassName: listed}
    findings: [InvalidValue haptic.rs/allow-list on IngressClass listed, RouteClosed]
    requests: [{source: 7, expect: 403}]

  - name: same-list-on-the-service
    annotations_only: The Service's key is a copy of an annotation.
    annotations: *listed
    service_annotations: {app: *listed}
    requests:
      - {source: 7, expect: {backend: app}}
      - {expect: 403}

  - name: login-of-traefik
    annotations_only: The key is Traefik's.
    annotations: {traefik.ingress.kubernetes.io/router.middlewares: shop-login@kubernetescrd}
    findings: [InvalidValue router.middlewares, RouteClosed]
    requests: [{expect: 403}]

  - name: password-under-the-default-certificate
    without: *native
    settings: {default_certificate: {namespace: <namespace>, name: wildcard-tls}}
    annotations_only: A Gateway has its own certificates.
    secrets: {users: {auth: "ann:{PLAIN}pw"}}
    ingresses:
      - {host: [a.<host>, <host>], annotations: {basic-auth-secret: users}}
      - {host: b.<host>}
    requests:
      - {scheme: http, host: a.<host>, expect: 308}
      - {scheme: https, host: a.<host>, user: "ann:pw", expect: {backend: app}}
      - {scheme: http, expect: 401}
      - {scheme: http, host: b.<host>, expect: {backend: app}}
