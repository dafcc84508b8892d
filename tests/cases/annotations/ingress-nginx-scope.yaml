# What covers a whole host in ingress-nginx. In haptic it ends at the namespace.
prefix: nginx.ingress.kubernetes.io/
anchors:
  users: &users {auth: "alice:<apr1>"}
  basic: &basic {auth-type: basic, auth-secret: users}
  listed: &listed {allowlist-source-range: <net>.7}
cases:
  - name: known-host-beside-a-wildcard
    host: "*.<host>"
    service: other
    ingresses:
      - {host: known.<host>, paths: [/app]}
      - {spec: {rules: [{host: bare.<host>}]}}
    nginx: return 404;
    nginx_servers:
      "*.<host>": location / { proxy_pass http://other; }
      known.<host>: location /app { proxy_pass http://app; } location / { return 404; }
      bare.<host>: location / { return 404; }
    requests:
      - {host: known.<host>, path: /app, expect: {backend: app}}
      - {host: known.<host>, path: [/, /a], expect: {status: 404, backend: none}}
      - {host: bare.<host>, expect: {status: 404, backend: none}}
      - {host: unknown.<host>, path: [/, /app], expect: {backend: other}}

  - name: regex-mode-covers-the-host
    annotations: {use-regex: true}
    secrets: {users: *users}
    ingresses:
      - {paths: [/admin], annotations: *basic}
      - {paths: ["/core(/|$)(.*)"], path_type: ImplementationSpecific, service: other}
      - {paths: [/exact], path_type: Exact, service: other}
      - {host: plain.<host>, paths: [/admin]}
    nginx: |
      location ~* "^/core(/|$)(.*)" { proxy_pass http://other; }
      location ~* "^/exact" { proxy_pass http://other; }
      location ~* "^/admin" { auth_basic ""; auth_basic_user_file <files>/<namespace>/users/auth; proxy_pass http://app; }
      location ~* "^/" { proxy_pass http://app; }
    nginx_servers:
      plain.<host>: location = /admin { proxy_pass http://app; } location / { return 404; }
    requests:
      - {path: [/admin, /ADMIN, /Admin/a, /administrator, //ADMIN, /%41dmin], expect: 401}
      - {path: /ADMIN, user: "alice:secret", expect: {backend: app}}
      - {path: [/core, /core/a, /CORE/a, /exact, /exactly], expect: {backend: other}}
      - {path: [/, /corel], expect: {backend: app}}
      - {host: plain.<host>, path: /ADMIN, expect: 404}

  - name: rewrite-target-starts-regex-mode
    paths: [/docs]
    service: other
    ingresses: [{paths: [/old/(.*)], path_type: ImplementationSpecific, annotations: {rewrite-target: /$1}}]
    nginx: |
      location ~* "^/old/(.*)" { rewrite "(?i)/old/(.*)" /$1 break; proxy_pass http://app; }
      location ~* "^/docs" { proxy_pass http://other; }
      location ~* "^/" { return 404; }
    requests:
      - {path: [/docs, /DOCS/a], expect: {backend: other}}
      - {path: /old/a, expect: {backend: app, saw: {path: /a}}}

  - name: longer-text-wins
    annotations: {use-regex: true}
    path_type: ImplementationSpecific
    paths: ["/?(.*)", {path: /v1, service: other}, {path: /v2/long, service: other}]
    ingresses: [{paths: [/v3, /v4/long], path_type: ImplementationSpecific, service: canary}]
    nginx: |
      location ~* "^/v4/long" { proxy_pass http://canary; }
      location ~* "^/v2/long" { proxy_pass http://other; }
      location ~* "^/?(.*)" { proxy_pass http://app; }
      location ~* "^/v3" { proxy_pass http://canary; }
      location ~* "^/v1" { proxy_pass http://other; }
    requests:
      - {path: [/, /v1/a, /v3/a], expect: {backend: app}}
      - {path: /v2/long/a, expect: {backend: other}}
      - {path: /v4/long/a, expect: {backend: canary}}

  - name: target-equal-to-the-path
    annotations: {rewrite-target: /shop}
    paths: [/shop]
    nginx: |
      location /shop/ { rewrite "(?i)/shop/" /shop break; proxy_pass http://app; }
      location = /shop { proxy_pass http://app; }
      location / { return 404; }
    requests:
      - {path: [/shop, /shop/, /shop/a], expect: {saw: {path: /shop}}}
      - {path: /shop/a?b=c, expect: {saw: {path: /shop?b=c}}}

  - name: alias-covers-the-host
    paths: [/admin]
    annotations: *listed
    ingresses:
      - {paths: [/app], annotations: {server-alias: alias.<host>}}
      - {paths: [/docs], service: other}
    nginx: |
      server_name alias.<host>;
      location /admin { allow <net>.7; deny all; proxy_pass http://app; }
      location /app { proxy_pass http://app; }
      location /docs { proxy_pass http://other; }
      location / { allow <net>.7; deny all; proxy_pass http://<net>.2:8080; proxy_set_header Host default.test; }
    requests:
      - {host: alias.<host>, path: /app, expect: {backend: app}}
      - {host: alias.<host>, path: /docs, expect: {backend: other}}
      - {host: alias.<host>, path: [/admin, /unknown], expect: 403}
      - {host: alias.<host>, path: /admin, source: 7, expect: {backend: app}}

  - name: app-root-covers-the-host
    ingresses: [{paths: [/]}, {paths: [/app], service: other, annotations: {app-root: /app}}]
    nginx: |
      if ($uri = /) { return 302 $scheme://$http_host/app; }
      location /app { proxy_pass http://other; }
      location / { proxy_pass http://app; }
    requests:
      - {scheme: both, expect: {status: 302, backend: none}}
      - {path: /a, expect: {backend: app}}

  - name: app-root-of-the-older-ingress-wins
    ingresses: [{paths: [/], annotations: {app-root: /old}}, {paths: [/new], annotations: {app-root: /new}}]
    findings: [IgnoredAnnotation ingress-2 ... app-root]
    requests:
      - {expect: {status: 302, headers: {location: "~/old$"}}}

  - name: server-snippet-covers-the-host
    paths: [/first]
    ingresses:
      - paths: [/second]
        annotations:
          server-snippet: |
            more_set_headers "X-Snippet: older";
            location /first/private { deny all; }
            location /robots.txt { return 200 "none"; }
      - {paths: [/third], service: other, annotations: {server-snippet: 'more_set_headers "X-Snippet: newer";'}}
      - {host: elsewhere.<host>}
    nginx: |
      more_set_headers "X-Snippet: older";
      location /first/private { deny all; }
      location /robots.txt { return 200 "none"; }
      location /first { proxy_pass http://app; }
      location /second { proxy_pass http://app; }
      location /third { proxy_pass http://other; }
      location / { return 404; }
    nginx_servers: {elsewhere.<host>: "location / { proxy_pass http://app; }"}
    compare: {response: [x-snippet]}
    requests:
      - {path: [/first, /second, /third], expect: {headers: {x-snippet: older}}}
      - {path: [/first/private, //first/private, /first/%70rivate], expect: 403}
      - {path: /robots.txt, expect: {body: none}}
      - {path: /unknown, expect: 404}
      - {host: elsewhere.<host>, path: [/first/private, /robots.txt], expect: {backend: app, headers: {x-snippet: null}}}

  - name: snippet-location-outside-the-paths
    annotations: {rewrite-target: /$1, server-snippet: 'location ^~ /test { return 418 "tea"; }'}
    paths: ["/app/?(.*)"]
    path_type: ImplementationSpecific
    nginx: |
      location ^~ /test { return 418 "tea"; }
      location ~* "^/app/?(.*)" { rewrite "(?i)/app/?(.*)" /$1 break; proxy_pass http://app; }
      location ~* "^/" { return 404; }
    requests:
      - {path: [/test, /test/a], expect: {status: 418, body: tea}}
      - {path: /app/test, expect: {saw: {path: /test}}}
      - {path: /unknown, expect: {status: 404, backend: none}}

  - name: sibling-snippet-keeps-a-guard
    annotations: {server-snippet: "allow all;"}
    ingresses: [{paths: [/admin], annotations: *listed}]
    nginx: |
      allow all;
      location /admin { allow <net>.7; deny all; proxy_pass http://app; }
      location / { proxy_pass http://app; }
    requests: [{path: /admin, expect: 403}, {path: /admin, source: 7, expect: 200}, {expect: 200}]

  - name: affinity-with-two-services
    annotations: &sticky {affinity: cookie, session-cookie-path: /}
    paths: [{path: /, service: pool}, {path: /api, service: shards}]
    requests: &alternating
      - {expect: {headers: {set-cookie: ~^INGRESSCOOKIE=}}}
      - {cookies: true, repeat: 4, expect: {backend: previous}}
      - {path: /api, cookies: true}
      - {path: /api, cookies: true, repeat: 6, expect: {backend: previous}}
      - {path: /api, cookies: true, repeat: 6, expect: &stays {distinct: 1, headers: {set-cookie: null}}}
      - {cookies: true, repeat: 6, expect: *stays}
      - {path: /api, cookies: true, repeat: 6, expect: *stays}

  - name: affinity-with-two-ingresses
    annotations: *sticky
    service: pool
    ingresses: [{paths: [/api], service: shards, annotations: *sticky}]
    requests: *alternating

  - name: affinity-with-one-service-twice
    annotations: *sticky
    service: pool
    ingresses: [{paths: [/api], service: pool, annotations: {<<: *sticky, proxy-read-timeout: 30}}]
    requests:
      - {}
      - {path: [/api, /, /api], cookies: true, repeat: 4, expect: {backend: previous, headers: {set-cookie: null}}}

  # Isolation wins over fidelity.
  - name: canary-in-another-namespace
    ingresses: [{}, {namespace: <other_namespace>, service: canary, annotations: {canary: true, canary-weight: 100}}]
    nginx: location / { proxy_pass http://canary; }
    requests:
      - {differs: A canary takes no requests from another namespace., concerns: ingress-2, expect: {backend: app}}

  - name: pattern-in-another-namespace
    ingresses:
      - {}
      - {namespace: <other_namespace>, paths: ["/(api|graphql)"], path_type: ImplementationSpecific, service: other, annotations: {use-regex: true}}
    nginx: |
      location ~* "^/(api|graphql)" { proxy_pass http://other; }
      location ~* "^/" { proxy_pass http://app; }
    requests:
      - {path: /api/a, differs: A pattern takes no requests from another namespace., concerns: ingress-2, expect: {backend: app}}

  - name: regex-mode-of-another-namespace
    annotations: {use-regex: true}
    paths: [/mine]
    ingresses: [{namespace: <other_namespace>, paths: [/docs], service: other}]
    nginx: |
      location ~* "^/mine" { proxy_pass http://app; }
      location ~* "^/docs" { proxy_pass http://other; }
      location ~* "^/" { return 404; }
    requests:
      - {path: /docs, expect: {backend: other}}
      - {path: /DOCS, differs: Regex mode ends at the namespace., concerns: ingress-2, expect: 404}

  - name: tls-in-another-namespace
    tls: true
    secrets: {<other_namespace>/users: *users}
    ingresses: [{namespace: <other_namespace>, paths: [/admin], service: other, annotations: *basic}]
    nginx: if ($scheme = http) { return 308 https://$host$request_uri; }
    requests:
      - {path: /a, scheme: http, expect: 308}
      - {path: /admin, scheme: http, differs: A TLS entry redirects only its own namespace., concerns: ingress-2, expect: 401}

  - name: snippet-of-another-namespace
    paths: [/mine]
    annotations: {server-snippet: 'location /theirs/page { return 200 "taken"; }'}
    ingresses: [{namespace: <other_namespace>, paths: [/theirs], service: other}]
    nginx: |
      location /theirs/page { return 200 "taken"; }
      location /theirs { proxy_pass http://other; }
    requests:
      - {path: /theirs/page, differs: A server snippet ends at the namespace., concerns: ingress-2, expect: {backend: other}}

  - name: alias-of-another-namespace
    annotations: {server-alias: alias.<host>}
    paths: [/mine]
    ingresses: [{namespace: <other_namespace>, paths: [/theirs], service: other}]
    nginx: |
      server_name alias.<host>;
      location /mine { proxy_pass http://app; }
      location /theirs { proxy_pass http://other; }
    requests:
      - {host: alias.<host>, path: /mine, expect: {backend: app}}
      - {host: alias.<host>, path: /theirs, differs: An alias ends at the namespace., concerns: ingress-2, expect: {status: 404, backend: none}}

  - name: app-root-of-another-namespace
    ingresses: [{}, {namespace: <other_namespace>, paths: [/app], service: other, annotations: {app-root: /app}}]
    nginx: if ($uri = /) { return 302 $scheme://$http_host/app; }
    requests:
      - {differs: "`app-root` takes no requests from another namespace.", concerns: ingress-2, expect: {backend: app}}

  - name: client-certificate-of-a-sibling
    tls: true
    paths: [/private]
    annotations: {auth-tls-secret: <namespace>/ca}
    secrets: {ca: {ca.crt: <client_ca>}}
    ingresses: [{paths: [/public], service: other}]
    nginx: |
      ssl_client_certificate <files>/<namespace>/ca/ca.crt;
      ssl_verify_client on;
      location /private { proxy_pass http://app; }
      location /public { proxy_pass http://other; }
    requests:
      - {path: [/private, /public], scheme: https, certificate: alice, expect: 200}
      - {path: [/private, /public], scheme: https, expect: {status: 400, backend: none}}

  - name: regex-mode-keeps-literal-guards
    annotations: {use-regex: true}
    paths: ["/((?!static/).*)"]
    path_type: ImplementationSpecific
    ingresses:
      - {paths: [/admin.php, {path: /.env, path_type: ImplementationSpecific}], annotations: *listed}
    requests:
      - {path: [/admin.php, /admin.php/a, /.env], expect: 403}
      - {path: /open, expect: {backend: app}}

  - name: regex-mode-keeps-the-older-claims
    annotations: {use-regex: true}
    paths: [/api]
    ingresses:
      - {paths: [/app, {path: /login, path_type: Exact}]}
      - {namespace: <other_namespace>, paths: [/app, {path: /login, path_type: Exact}], service: other}
    findings: [RouteConflict]
    requests:
      - {path: [/app, /app/a, /login], expect: {backend: app}}

  - name: server-rewrite-keeps-the-guard
    annotations: {<<: *listed, server-snippet: "rewrite ^/old/(.*)$ /admin/$1 last; rewrite ^/was/(.*)$ /is/$1 last;"}
    paths: [/admin]
    ingresses: [{}]
    requests:
      - {path: [/admin/a, /old/a], expect: 403}
      - {path: /was/a, expect: {saw: {path: /is/a}}}

  - name: server-rewrite-keeps-checks-and-api-keys
    reload: true
    annotations: {server-snippet: "rewrite ^/old/(.*)$ /$1 last;"}
    secrets: {keys: {jwks.json: <jwks>}}
    ingresses:
      - {paths: [/token], annotations: {haptic.rs/jwt-issuer: issuer, haptic.rs/jwt-audiences: shop, haptic.rs/jwt-jwks-secret: keys, haptic.rs/jwt-algorithms: HS256}}
      - {paths: [/key], annotations: {haptic.rs/api-key-secret: keys}}
    requests:
      - {path: [/token/a, /key/a], expect: 401}
      - {path: [/old/token/a, /old/key/a], expect: 403}
      - {path: /old/a, expect: {saw: {path: /a}}}

  - name: newer-server-snippet-still-restricts
    annotations: {server-snippet: "set $no 0; if ($arg_a) { set $no 1; } if ($no) { return 403; } deny <net>.9; allow all;"}
    ingresses:
      - {paths: [/same], annotations: {server-snippet: "set $no 0; if ($arg_b) { set $no 1; } if ($no) { return 403; }"}}
      - {paths: [/listed], annotations: {server-snippet: "allow <net>.7; deny all;"}}
      - {host: stop.<host>, annotations: {server-snippet: "break;"}}
      - {host: stop.<host>, paths: [/denied], annotations: {server-snippet: "return 403;"}}
    findings: [RouteConflict, RouteClosed]
    requests:
      - {path: ["/same?a=1", "/same?b=1", /listed], expect: 403}
      - {path: [/same, "/?b=1"], expect: {backend: app}}
      - {host: stop.<host>, path: /denied, expect: 403}

  - name: url-parsers-reach-no-guarded-path
    annotations: *listed
    paths: [/admin]
    ingresses: [{}]
    requests:
      - {path: /x/../admin//../secret, expect: {saw: {path: /secret}}}
      - {path: //x/admin/secret, expect: {saw: {path: /x/admin/secret}}}
      - {path: /\x/admin/secret, expect: 403}

  - name: auth-url-of-another-namespace-opens-no-headers
    ingresses:
      - {}
      - {namespace: <other_namespace>, host: other.<host>, annotations: {auth-url: "http://<host>/"}}
    requests:
      - headers: {X-Haptic-Depth: 1, X-Forwarded-Uri: /a, X-Forwarded-Prefix: //a}
        expect: {saw: {headers: {x-forwarded-uri: null, x-forwarded-prefix: null}}}

  - name: included-rules-see-the-normalised-path
    config:
      templateSnippets:
        ingress-retries: {template: "{% include 'own-rules' %}\n"}
        own-rules: {template: "http-request deny if { path_beg /metrics }\n"}
    reload: true
    requests:
      - {path: [/metrics, /%6detrics], expect: 403}

  - name: own-rules-see-the-normalised-path
    config:
      templateSnippets:
        frontend/45-own: {template: "use_backend haptic-closed if { path_beg /metrics }\n"}
    requests:
      - {path: [/metrics, /%6detrics], expect: 403}
  - name: server-name-on-an-alias
    annotations: {server-alias: alias.<host>, configuration-snippet: "proxy_set_header X-Server $server_name;"}
    requests:
      - {host: alias.<host>, expect: {saw: {headers: {X-Server: <host>}}}}
  - name: www-redirect-has-the-code-of-the-https-redirect
    annotations: {from-to-www-redirect: true, haptic.rs/https-redirect-code: 301}
    requests:
      - {host: www.<host>, scheme: http, expect: {status: 301, headers: {Location: "http://<host>/"}}}
