# The platform's policies apply alike to Ingresses, HTTPRoutes and the routes of `declare_route`.
prefix: haptic.rs/
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  session: &session {Cookie: session=alice, X-User: root}
  denied: &denied {status: 401, backend: none}
  challenge: &challenge /.well-known/acme-challenge/0123456789abcdefghijklmn
  login: &login
    platform_policies:
      - name: login
        mode: enforced
        spec:
          authUrl: "http://<auth>/"
          authResponseHeaders: [X-User]
          httpsRedirect: false
          responseHeaders: [{name: X-Platform, value: "1"}]
          maxBodySize: 1m
  evasion: &evasion
    default-auth: false
    auth-url: "http://<mirror>/"
    allow-list: 0.0.0.0/0
    satisfy: any
    request-headers: "X-User: root"
    response-headers: "X-Platform: 2"
    max-body-size: 1g
  defaults: &defaults
    platform_policies:
      - {name: all, mode: default, spec: {authUrl: "http://<auth>/", httpsRedirect: false, responseHeaders: [{name: X-Tier, value: basic}]}}
      - {name: gold, mode: default, namespace_selector: {matchLabels: {tier: gold}}, spec: {responseHeaders: [{name: X-Tier, value: gold}]}}
      - {name: office, mode: default, route_selector: {matchLabels: {office: "true"}}, spec: {allowList: [<net>.7]}}
      - {name: elsewhere, mode: enforced, namespaces: [absent-*], spec: {fixedResponseStatus: 503}}
      - {name: excluded, mode: enforced, excluded_namespaces: ["*"], spec: {fixedResponseStatus: 503}}
  namespaces: &namespaces
    - {apiVersion: v1, kind: Namespace, metadata: {name: <namespace>, labels: {tier: gold}}}
    - {apiVersion: v1, kind: Namespace, metadata: {name: <other_namespace>}}
  refused: &refused {status: 0, backend: none}
cases:
  - name: enforced-on-an-ingress
    settings: *login
    ingresses:
      - {paths: [/plain]}
      - {paths: [/evasive], annotations: *evasion}
      - {paths: [/cors], annotations: {cors: true}}
      - {paths: [/.well-known/acme-challenge, {path: *challenge, path_type: Exact}]}
      - {host: default.<host>, paths: [], spec: {rules: [{host: default.<host>}], defaultBackend: {service: {name: app, port: {number: 9000}}}}}
    findings: [IgnoredAnnotation X-User ... the platform policy login, IgnoredAnnotation max-body-size]
    requests: &enforced-requests
      - {path: [/plain, /evasive, /cors, /.well-known/acme-challenge/a, /x/..%2Fplain], expect: *denied}
      - {path: [/plain, /evasive], headers: *session, expect: {headers: {X-Platform: "1"}, saw: {headers: {X-User: alice}}}}
      - {path: /cors, method: OPTIONS, headers: {Origin: "https://a.test", Access-Control-Request-Method: PUT}, expect: 204}
      - {path: *challenge, headers: {X-User: root}, expect: {saw: {headers: {X-User: null}}, auth: {count: 0}}}

  - name: enforced-on-a-route
    settings: *login
    routes:
      - annotations: {haptic.rs/default-auth: "false"}
        rules:
          - {path: /plain}
          - {path: /evasive, policy: evasion}
          - {path: /cors, filters: [{type: CORS, cors: {allowOrigins: ["https://a.test"], allowMethods: [PUT]}}]}
          - {path: /.well-known/acme-challenge}
          - {matches: [{path: {type: Exact, value: *challenge}}]}
    policies:
      - name: evasion
        defaultAuth: false
        authUrl: "http://<mirror>/"
        allowList: [0.0.0.0/0]
        satisfy: any
        requestHeaders: [{name: X-User, value: root}]
        responseHeaders: [{name: X-Platform, value: "2"}]
    requests: *enforced-requests

  - name: enforced-on-a-declared-route
    settings: *login
    config:
      templateSnippets:
        units/10-own:
          template: |
            {% from "route-declarations" import declare_route, declare_backend %}
            {{ declare_backend("own", {"namespace": "<namespace>", "name": "app", "port": 9000}) }}
            {% set route = {"name": "<namespace>/own", "hosts": ["own.<host>"], "targets": [{"backend": "own"}]} %}
            {% set policy = {"request": [["X-User", "root"]]} %}
            {{ declare_route(route, default_auth=false) }}
            {{ declare_route(dict(route, match={"path": "/edit"}, targets=[{"backend": "own", "policy": policy}])) }}
    requests:
      - {host: own.<host>, path: [/, /edit], expect: *denied}
      - {host: own.<host>, path: [/, /edit], headers: *session, expect: {headers: {X-Platform: "1"}, saw: {headers: {X-User: alice}}}}

  - name: defaults-of-an-ingress
    settings: *defaults
    objects: *namespaces
    ingresses:
      - {paths: [/plain]}
      - {paths: [/public], annotations: {default-auth: false}}
      - {paths: [/own], annotations: {auth-url: "http://<mirror>/", response-headers: "X-Tier: own"}}
      - {paths: [/other], namespace: <other_namespace>}
    requests: &default-requests
      - {path: /plain, expect: *denied}
      - {path: /plain, headers: *session, expect: {headers: {X-Tier: gold}}}
      - {path: /public, expect: {headers: {X-Tier: gold}, auth: {count: 0}}}
      - {path: /own, expect: {headers: {X-Tier: own}, auth: {count: 0}}}
      - {path: /other, headers: *session, expect: {headers: {X-Tier: basic}}}

  - name: defaults-of-a-route
    settings: *defaults
    objects: *namespaces
    routes:
      - {rules: [{path: /plain}, {path: /own, policy: own}]}
      - {annotations: {haptic.rs/default-auth: "false"}, rules: [{path: /public}]}
      - {namespace: <other_namespace>, rules: [{path: /other}]}
    policies: [{name: own, authUrl: "http://<mirror>/", responseHeaders: [{name: X-Tier, value: own}]}]
    requests: *default-requests

  # Each enforced policy with a check needs its own rules.
  - name: stacked-checks
    reload: true
    settings:
      platform_policies:
        - {name: issuer, mode: enforced, spec: &token {jwtIssuer: issuer, jwtAudiences: [shop], jwtJwksSecret: <namespace>/keys, jwtAlgorithms: [HS256]}}
        - {name: admins, mode: enforced, spec: {<<: *token, jwtRequiredClaims: [org.role=admin], httpsRedirect: false}}
    secrets: {keys: {jwks.json: <jwks>}}
    annotations: {https-redirect: true}
    requests:
      - {scheme: https, expect: *denied}
      - {scheme: https, headers: {Authorization: Bearer <bob_token>}, expect: 403}
      - {scheme: https, headers: {Authorization: Bearer <alice_token>}}

  - name: maintenance
    settings: &maintenance
      platform_policies:
        - {name: maintenance, mode: enforced, spec: {fixedResponseStatus: 503, fixedResponseBody: later, fixedResponseExempt: [<net>.7]}}
    annotations: {fixed-response-exempt: 0.0.0.0/0, fixed-response-status: 200}
    findings: [IgnoredAnnotation fixed-response-exempt]
    requests: &maintenance-requests
      - {expect: {status: 503, body: later, backend: none}}
      - {source: 7, expect: {backend: app}}

  - name: maintenance-of-a-route
    settings: *maintenance
    routes: [{rules: [{policy: evasion}]}]
    policies: [{name: evasion, fixedResponseExempt: [0.0.0.0/0], fixedResponseStatus: 200}]
    requests: *maintenance-requests

  - name: streams
    settings:
      tls_passthrough: true
      default_annotations: {haptic.rs/deny-list: <net>.9}
      platform_policies:
        - {name: office, mode: enforced, namespaces: [<namespace>], spec: {allowList: [<net>.8/30], corsMaxAge: 1h, cors: true}}
        - {name: login, mode: enforced, namespaces: [<other_namespace>], spec: {authUrl: "http://<auth>/"}}
    gateway:
      listeners:
        - {name: tcp, protocol: TCP, port: 8090}
        - {name: tcp-2, protocol: TCP, port: 8091}
    routes:
      - {name: tcp, kind: TCPRoute, listener: tcp}
      - {name: tcp-2, kind: TCPRoute, listener: tcp-2, namespace: <other_namespace>}
    findings: [RouteClosed spec.authUrl of the platform policy login]
    requests:
      - {scheme: http, http2: false, port: 8090, source: 8, expect: {backend: app}}
      - {scheme: http, http2: false, port: 8090, source: 9, expect: *refused}
      - {scheme: http, http2: false, port: 8090, expect: *refused}
      - {scheme: http, http2: false, port: 8091, source: 8, expect: *refused}

  - name: passthrough
    settings:
      tls_passthrough: true
      platform_policies:
        - {name: office, mode: enforced, namespaces: [<namespace>], spec: {allowList: [<net>.8/30]}}
        - {name: login, mode: enforced, namespaces: [<other_namespace>], spec: {authUrl: "http://<auth>/"}}
    ingresses:
      - {service: secure, annotations: {tls-passthrough: true, allow-list: 0.0.0.0/0}}
      - {host: login.<host>, namespace: <other_namespace>, service: secure, annotations: {tls-passthrough: true}}
    findings: [InvalidValue TLS passthrough, RouteClosed ingress-2]
    requests:
      - {scheme: https, source: 8, expect: {backend: secure}}
      - {scheme: https, expect: *refused}
      - {scheme: https, host: login.<host>, source: 8, expect: {status: {0: [0, 1], 403: [0, 1]}, backend: none}}
