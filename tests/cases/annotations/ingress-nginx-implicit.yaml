# What ingress-nginx does without being told: the route for `/`, redirects, certificates, ports and headers.
prefix: nginx.ingress.kubernetes.io/
anchors:
  to-other: &to-other {service: {name: other, port: {name: http}}}
  no-paths: &no-paths {rules: [{host: <host>}]}
cases:
  - name: rule-without-paths
    annotations: {permanent-redirect: https://new.test/}
    spec: *no-paths
    ingresses:
      - {annotations: {rewrite-target: https://new.test/}, spec: {rules: [{host: rewrite.<host>}]}}
      - {annotations: {server-snippet: "return 301 https://new.test$request_uri;"}, spec: {rules: [{host: snippet.<host>}]}}
      - {annotations: {app-root: /start}, spec: {rules: [{host: root.<host>}]}}
      - {spec: {rules: [{host: bare.<host>}]}}
    nginx: location / { return 301 https://new.test/; }
    nginx_servers:
      rewrite.<host>: location ~* "^/" { rewrite "(?i)/" https://new.test/ break; return 404; }
      snippet.<host>: return 301 https://new.test$request_uri; location / { return 404; }
      root.<host>: if ($uri = /) { return 302 $scheme://$http_host/start; } location / { return 404; }
    requests:
      - {path: [/, /a?b=c], scheme: both, expect: {status: 301, headers: {location: https://new.test/}}}
      - {host: rewrite.<host>, path: [/, /a], scheme: both, expect: {status: 302, headers: {location: https://new.test/}}}
      - {host: snippet.<host>, path: /a?b=c, scheme: both, expect: {status: 301, headers: {location: https://new.test/a?b=c}}}
      - {host: root.<host>, expect: 302}
      - {host: root.<host>, path: /a, expect: 404}
      - {host: bare.<host>, expect: 404}

  - name: root-has-the-oldest-annotations
    annotations: {allowlist-source-range: <net>.7}
    paths: [/old]
    ingresses: [{paths: [/new], annotations: {temporal-redirect: https://new.test/}}]
    nginx: |
      location /old { allow <net>.7; deny all; proxy_pass http://app; }
      location /new { return 302 https://new.test/; }
      location / { allow <net>.7; deny all; proxy_pass http://<net>.2:8080; proxy_set_header Host default.test; }
    requests:
      - {path: [/, /unknown, /old], expect: 403}
      - {path: [/, /unknown], source: 7, expect: {status: 404, backend: none}}
      - {path: /new, expect: 302}

  - name: root-goes-to-the-default-backend
    annotations: {upstream-vhost: inner.test}
    paths: [/app]
    spec: {defaultBackend: *to-other}
    ingresses:
      - {paths: [/newer], spec: {defaultBackend: {service: {name: canary, port: {name: http}}}}}
      - {host: late.<host>, paths: [/app]}
      - {host: late.<host>, paths: [/newer], spec: {defaultBackend: *to-other}}
    nginx: |
      location /app { proxy_set_header Host inner.test; proxy_pass http://app; }
      location /newer { proxy_pass http://app; }
      location / { proxy_set_header Host inner.test; proxy_pass http://other; }
    nginx_servers:
      late.<host>: location /app { proxy_pass http://app; } location /newer { proxy_pass http://app; } location / { return 404; }
    compare: {backend: [host]}
    requests:
      - {path: [/, /unknown], expect: {backend: other, saw: {headers: {host: inner.test}}}}
      - {path: [/app, /newer], expect: {backend: app}}
      - host: late.<host>
        path: /unknown
        differs: The default backend of a newer Ingress also serves the host's other paths.
        concerns: ingress-4
        expect: {backend: other}
      - {host: unknown.<host>, expect: 404}

  - name: rule-for-root-wins
    annotations: {permanent-redirect: https://new.test/}
    paths: [/old]
    spec: {defaultBackend: *to-other}
    ingresses: [{paths: [/]}]
    nginx: |
      location /old { return 301 https://new.test/; }
      location / { proxy_pass http://app; }
    requests:
      - {path: [/, /a], expect: {backend: app}}
      - {path: /old, expect: 301}

  - name: root-takes-nothing-from-a-neighbour
    annotations: {use-regex: true}
    paths: [/mine]
    spec: {defaultBackend: *to-other}
    ingresses:
      - {namespace: <other_namespace>, paths: [/, /admin], annotations: {allowlist-source-range: <net>.7}}
    requests:
      - {path: [/, /a, /admin, /admin/a, /ADMIN], expect: 403}
      - {path: [/, /a, /admin], source: 7, expect: {backend: app}}

  - name: root-keeps-its-guard
    annotations: {auth-type: basic, auth-secret: users}
    secrets: {users: {auth: "alice:<apr1>"}}
    paths: [/app]
    spec: {defaultBackend: *to-other}
    ingresses:
      - {host: closed.<host>, paths: [/app], annotations: {allowlist-source-range: office}, spec: {defaultBackend: *to-other}}
    findings: [InvalidValue allowlist-source-range, RouteClosed]
    requests:
      - {path: [/, /a, /app], expect: 401}
      - {path: /a, user: "alice:secret", expect: {backend: other}}
      - {host: closed.<host>, path: [/, /a, /app], expect: 403}

  - name: slash-redirect
    paths:
      - {path: /docs/, path_type: ImplementationSpecific}
      - {path: /exact/, path_type: Exact}
      - {path: /prefix/, path_type: Prefix}
      - {path: /taken/, path_type: Prefix}
      - {path: /doc, path_type: ImplementationSpecific, service: other}
    ingresses: [{paths: [/taken], path_type: Exact, service: other}]
    nginx: |
      location /docs/ { proxy_pass http://app; }
      location = /exact/ { proxy_pass http://app; }
      location /prefix/ { proxy_pass http://app; }
      location = /prefix/ { proxy_pass http://app; }
      location /taken/ { proxy_pass http://app; }
      location = /taken { proxy_pass http://other; }
      location /doc { proxy_pass http://other; }
      location / { return 404; }
    requests:
      - {path: /docs?a=b, expect: {status: 301, headers: {location: http://<host>/docs/?a=b}, backend: none}}
      - {path: [/docs, /exact, /prefix, //prefix, /%65xact], scheme: both, expect: 301}
      - {path: /prefix, host: "<host>:8080", expect: 301}
      - {path: /prefix, body: 10, expect: 301}
      - {path: [/docs/, /exact/, /prefix/, /prefix/a, /taken/], expect: {backend: app}}
      - {path: [/taken, /doc, /docsx], expect: {backend: other}}
      - {path: [/exact/a, /prefixes, /PREFIX], expect: 404}

  - name: slash-redirect-beside-guards
    annotations: {allowlist-source-range: <net>.7}
    paths: [/admin/]
    ingresses:
      - {paths: [/, /theirs/]}
      - {namespace: <other_namespace>, paths: [/theirs], path_type: Exact, service: other, annotations: {allowlist-source-range: <net>.7}}
    nginx: |
      location /admin/ { allow <net>.7; deny all; proxy_pass http://app; }
      location /theirs/ { proxy_pass http://app; }
      location = /theirs { allow <net>.7; deny all; proxy_pass http://other; }
      location / { proxy_pass http://app; }
    requests:
      - {path: /admin, expect: {status: 301, backend: none}}
      - {path: [/admin/, /admin/a, /theirs], expect: 403}
      - {path: /theirs, source: 7, expect: {backend: other}}

  - name: no-slash-redirect-in-regex-mode
    annotations: {use-regex: true}
    paths: [/docs/]
    path_type: ImplementationSpecific
    nginx: |
      location ~* "^/docs/" { proxy_pass http://app; }
      location ~* "^/" { return 404; }
    requests: [{path: /docs, expect: 404}, {path: /docs/, expect: 200}]

  - name: canary-without-pods
    conversion_note: no ready endpoint
    paths: [/weight, /header]
    ingresses:
      - {paths: [/weight], service: empty, annotations: {canary: true, canary-weight: 50}}
      - {paths: [/header], service: empty, annotations: {canary: true, canary-by-header: X-Canary, canary-by-cookie: beta}}
    nginx: location / { proxy_pass http://app; }
    requests:
      - {path: /weight, repeat: 12, expect: {backend: app}}
      - {path: /header, headers: {X-Canary: always}, expect: {backend: app}}
      - {path: /header, headers: {Cookie: beta=always}, expect: {backend: app}}

  - name: default-backend-headers
    conversion_note: X-Service-Port
    annotations: {default-backend: errors}
    paths: [{path: /empty, service: empty}, /ready]
    nginx: |
      location /empty {
        <proxy_headers>
        proxy_set_header X-Code 503;
        proxy_set_header X-Format $http_accept;
        proxy_set_header X-Namespace <namespace>;
        proxy_set_header X-Ingress-Name ingress-1;
        proxy_set_header X-Service-Name empty;
        proxy_set_header X-Service-Port http;
        proxy_pass http://errors;
      }
      location /ready { proxy_pass http://app; }
      location / { return 404; }
    compare: {backend: [x-code, x-format, x-namespace, x-ingress-name, x-service-name, x-service-port]}
    requests:
      - path: /empty/a?b=c
        headers: {Accept: application/json, X-Code: 200, X-Namespace: forged}
        expect: {body: errors, saw: {path: /empty/a?b=c, headers: {x-code: 503, x-format: application/json, x-request-id: ~.}}}
      - {path: /empty, headers: {Errors-Mock-Status: 503}, expect: {status: 503, body: errors}}
      - {path: /ready, expect: {backend: app, saw: {headers: {x-code: null}}}}
      - {path: /unknown, expect: {status: 404, backend: none}}

  - name: certificate-by-its-names
    host: [app.<host>, too.deep.<host>]
    spec: {tls: [{hosts: [<host>], secretName: wildcard-tls}]}
    ingresses:
      - {host: unlisted.<host>, spec: {tls: [{secretName: wildcard-tls}]}}
      - {host: neighbour.<host>, namespace: <other_namespace>}
    reload: true
    requests:
      - {host: app.<host>, scheme: https, expect: {headers: {mock-certificate: "*.<host>"}}}
      - {host: unlisted.<host>, scheme: https, expect: {headers: {mock-certificate: "*.<host>"}}}
      - {host: too.deep.<host>, scheme: https, expect: {headers: {mock-certificate: "!~<host>"}}}
      - {host: neighbour.<host>, scheme: https, expect: {headers: {mock-certificate: "!~<host>"}}}
      - {host: app.<host>, scheme: http, path: /a, expect: {status: 308, headers: {location: https://app.<host>/a}}}
      - {host: unlisted.<host>, scheme: http, expect: 308}
      - {host: too.deep.<host>, scheme: http, expect: 308}
      - {host: neighbour.<host>, scheme: http}

  - name: https-redirect-by-host
    tls: true
    paths: [/secure]
    ingresses:
      - {paths: [/sibling]}
      - {host: listed.<host>, spec: {tls: [{hosts: ["*.<host>"], secretName: wildcard-tls}]}}
      - {host: plain.<host>, service: other}
    nginx: &to-https |
      if ($scheme = http) { return 308 https://$host$request_uri; }
      location /secure { proxy_pass http://app; }
      location /sibling { proxy_pass http://app; }
      location / { return 404; }
    nginx_servers:
      listed.<host>: *to-https
      plain.<host>: location / { proxy_pass http://other; }
    requests:
      - {path: [/secure, /sibling, /unknown], scheme: http, expect: 308}
      - {path: [/secure, /sibling], scheme: https, expect: 200}
      - {host: listed.<host>, path: /a, scheme: http, expect: 308}
      - {host: plain.<host>, scheme: both, expect: {backend: other}}

  - name: https-redirect-keeps-the-slash
    tls: true
    nginx: location / { if ($request_uri ~ "^(.*)/$") { return 308 https://$host$1; } }
    requests:
      - path: /docs/
        scheme: http
        differs: ingress-nginx removes a trailing slash.
        general: https-redirect-slash
        expect: {status: 308, headers: {location: https://<host>/docs/}}

  - name: target-ports
    spec:
      rules:
        - host: <host>
          http:
            paths:
              - {path: /target, pathType: Prefix, backend: {service: {name: web, port: {number: 9000}}}}
              - {path: /port, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
              - {path: /external, pathType: Prefix, backend: {service: {name: external, port: {number: 80}}}}
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{name: http, port: 80, targetPort: 9000}]}}
      - apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: web, labels: {kubernetes.io/service-name: web}}
        addressType: IPv4
        ports: [{name: http, port: 9000}]
        endpoints: [{addresses: [<net>.42]}]
      - apiVersion: v1
        kind: Service
        metadata: {name: external}
        spec: {type: ExternalName, externalName: shadow.test, ports: [{name: http, port: 80, targetPort: 9000}]}
    requests:
      - {path: [/target, /port], expect: {backend: other}}
      - {path: /external, wait: true, expect: {backend: mirror}}

  - name: backend-headers
    nginx: location / { proxy_pass http://app; }
    compare: {backend: [x-scheme, x-forwarded-scheme, x-forwarded-proto, x-forwarded-for, x-original-forwarded-for, x-original-forwarded-host, proxy]}
    requests:
      - {scheme: http, expect: {saw: {headers: {x-scheme: http, x-forwarded-scheme: http, x-original-forwarded-for: null}}}}
      - scheme: https
        headers: {X-Forwarded-For: "192.0.2.1, 192.0.2.2", X-Scheme: ftp, X-Forwarded-Scheme: ftp, Proxy: http://forged.test}
        expect: {saw: {headers: {x-scheme: https, x-forwarded-scheme: https, x-original-forwarded-for: "192.0.2.1, 192.0.2.2"}}}
      - {headers: {X-Original-Forwarded-For: 192.0.2.1}, expect: {saw: {headers: {x-original-forwarded-for: null}}}}
      - {headers: {X-Forwarded-Host: shop.test}, expect: {saw: {headers: {x-forwarded-host: <host>}}}}
