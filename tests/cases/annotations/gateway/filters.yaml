# The filter ExternalAuth, session persistence, and client certificates that a listener validates.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  auth: &auth {protocol: HTTP, backendRef: {name: login, port: 9000}, http: {}}
  alice: &alice {Authorization: Bearer alice}
  failed: &failed {status: 500, backend: none}
  ca: &ca [{group: "", kind: Secret, name: ca}]
  forged: &forged {ssl-client-cert: forged, ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=alice}
cases:
  - name: external-auth-defaults
    routes: [{rules: [{path: /app, filters: [{type: ExternalAuth, externalAuth: *auth}]}, {service: other}]}]
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=True ResolvedRefs=True}}
    requests:
      - {path: /app, scheme: both, expect: {status: 401, body: auth, headers: {www-authenticate: Bearer realm="mock"}}}
      - {path: /x/..%2Fapp, expect: {status: {400: [0, 1], 401: [0, 1]}, backend: none}}
      - path: /app/a?x=1
        method: PUT
        body: 100
        headers: {<<: *alice, Cookie: session=bob, X-Other: a, X-User: root}
        expect:
          auth: {method: PUT, path: "/app/a?x=1", body: 0, headers: {host: <host>, authorization: Bearer alice, cookie: null, x-other: null, content-length: "!~[1-9]"}}
          # Without a list, all headers of the response are copied.
          saw: {method: PUT, path: "/app/a?x=1", body: 100, headers: {host: <host>, x-user: alice, x-email: alice@example.test, x-other: a}}
      - {path: /app, method: HEAD, headers: *alice, expect: {backend: app, auth: {method: HEAD}}}
      - {path: /app, headers: {Cookie: session=alice}, expect: 401}
      - {path: /app, headers: {Authorization: Bearer banned}, expect: 403}
      - {path: /app, headers: {Authorization: Bearer moved}, expect: {status: 302, headers: {location: "https://login.test/moved"}, backend: none}}
      - {path: /app, headers: {Authorization: Bearer broken}, expect: *failed}
      - {path: /, expect: {backend: other, auth: {count: 0}}}

  - name: external-auth-settings
    routes:
      - rules:
          - filters:
              - type: ExternalAuth
                externalAuth:
                  <<: *auth
                  http: {path: /verify$host, allowedHeaders: [cookie, Auth-Mock-Status, Auth-Mock-Header], allowedResponseHeaders: [x-user]}
              - {type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}
    requests:
      - path: /a?x=1
        headers: {Cookie: session=alice, X-Other: a, X-User: [root, admin], X_User: root}
        expect:
          auth: {method: GET, path: "/verify$host/a?x=1", headers: {cookie: session=alice, x-other: null}}
          saw: {path: "/new?x=1", headers: {x-user: alice, x_user: null, x-email: null}}
      - {headers: {Cookie: session=anonymous, X-User: root}, expect: {saw: {headers: {x-user: null}}}}
      - {headers: {<<: *alice, Auth-Mock-Status: 202}, expect: {status: {202: [0, 1], 403: [0, 1], 500: [0, 1]}, backend: none}}
      - headers: {Auth-Mock-Status: 429, Auth-Mock-Header: ["Retry-After: 7", "Set-Cookie: state=1"]}
        expect: {status: 429, body: auth, headers: {retry-after: "7", set-cookie: state=1}, backend: none}

  - name: external-auth-fails-closed
    routes:
      - rules:
          - {path: /grpc, filters: [{type: ExternalAuth, externalAuth: {protocol: GRPC, backendRef: {name: login, port: 9000}, grpc: {}}}]}
          - {path: /body, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, forwardBody: {maxSize: 100}}}]}
          - {path: /no-body, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, forwardBody: {maxSize: 0}}}]}
          - {path: /no-settings, filters: [{type: ExternalAuth}]}
      - {name: missing, rules: [{path: /missing, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: absent, port: 9000}}}]}]}
      - name: foreign
        rules: [{path: /foreign, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: login, namespace: <other_namespace>, port: 9000}}}]}]
      - rules:
          - {path: /dead, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: dead, port: 9000}}}]}
          - {path: /empty, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: empty, port: 9000}}}]}
          - {service: other}
    findings: [UnsupportedValue, BackendNotFound, RefNotPermitted, UnresolvedReference ExternalAuth]
    statuses:
      httproutes/route-1: {Gateway/edge: PartiallyInvalid=True}
      httproutes/missing: {Gateway/edge: ResolvedRefs=False/BackendNotFound}
      httproutes/foreign: {Gateway/edge: ResolvedRefs=False/RefNotPermitted}
    requests:
      - {path: [/grpc, /body, /no-settings, /missing, /foreign], headers: *alice, expect: *failed}
      - {path: [/dead, /empty, /x/..%2Fgrpc, /x/..%2Fmissing], headers: *alice, expect: {status: {403: [0, 1], 500: [0, 1], 503: [0, 1]}, backend: none}}
      - {path: /no-body, headers: *alice, expect: {backend: app}}

  - name: external-auth-with-others
    routes:
      - rules:
          - {path: /granted, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: login, namespace: <other_namespace>, port: 9000}}}]}
          - {path: /backend, backendRefs: [{name: app, port: 9000, filters: [{type: ExternalAuth, externalAuth: *auth}]}]}
          - {name: any, path: /any, filters: [{type: ExternalAuth, externalAuth: *auth}]}
          - {path: /redirect, backendRefs: [], filters: [{type: ExternalAuth, externalAuth: *auth}, {type: RequestRedirect, requestRedirect: {hostname: elsewhere.test}}]}
          - {path: /tls, filters: [{type: ExternalAuth, externalAuth: {<<: *auth, backendRef: {name: login-tls, port: 9443}}}]}
    policies: [{targets: [HTTPRoute/route-1/any], satisfy: any, allowList: [<client>]}]
    secrets: {ca: {ca.crt: <server_ca>}}
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ReferenceGrant
        metadata: {name: login, namespace: <other_namespace>}
        spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: <namespace>}], to: [{group: "", kind: Service}]}
      - apiVersion: gateway.networking.k8s.io/v1
        kind: BackendTLSPolicy
        metadata: {name: login}
        spec: {targetRefs: [{group: "", kind: Service, name: login-tls}], validation: {hostname: backend.test, caCertificateRefs: *ca}}
    requests:
      - {path: [/granted, /backend, /any, /redirect, /tls], expect: 401}
      - {path: [/granted, /backend, /any], headers: *alice, expect: {backend: app}}
      - {path: /any, source: 7, headers: *alice, expect: 403}
      - {path: /redirect, headers: *alice, expect: 302}
      - {path: /tls, headers: *alice, expect: {backend: app, auth: {headers: {mock-sni: backend.test}}}}

  - name: session-cookie
    routes:
      - rules:
          - {service: pool, sessionPersistence: {type: Cookie, sessionName: sid}}
          - {path: /plain, service: pool}
          - {matches: [{path: {type: RegularExpression, value: "/files/[^/]+"}}], service: other, sessionPersistence: {sessionName: files}}
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=True}}
    requests:
      - {repeat: 6, expect: {distinct: [2, 3]}}
      - {expect: {headers: {set-cookie: ["~^sid=", "~HttpOnly", "!~Max-Age|Expires|<net>"]}}}
      - {cookies: true, repeat: 10, expect: {backend: previous}}
      - {path: /plain, cookies: true, repeat: 6, expect: {distinct: [2, 3], headers: {set-cookie: null}}}
      - {path: /files/a%2Fb, expect: {backend: other}}
      - {headers: {Cookie: sid=unknown}, expect: {headers: {set-cookie: "~^sid="}}}

  # A session outranks the weights, and each rule has its own.
  - name: session-of-several-backends
    routes:
      - rules:
          - {path: /split, sessionPersistence: {}, backendRefs: [{name: pool, port: 9000}, {name: shards, port: 9000}]}
          - {path: /second, sessionPersistence: {}, backendRefs: [{name: app, port: 9000}, {name: other, port: 9000}]}
    requests:
      - {path: /split, repeat: 30, expect: {backend: {pool-1: &any [0, 29], pool-2: *any, pool-3: *any, secure: *any, h2c: *any, proxied: *any}}}
      - {path: /split, expect: {headers: {set-cookie: "~="}}}
      - {path: /split, cookies: true, repeat: 20, expect: {backend: previous}}
      - {path: /second, cookies: true, expect: {headers: {set-cookie: "~="}}}
      - {path: /second, cookies: true, repeat: 20, expect: {backend: previous}}
      - {path: /split, cookies: true, repeat: 20, expect: {distinct: 1}}

  - name: session-lifetimes
    routes:
      - rules: [{service: pool, sessionPersistence: {sessionName: sid, absoluteTimeout: 1h30m, cookieConfig: {lifetimeType: Permanent}}}]
      - {name: header, rules: [{path: /header, service: pool, sessionPersistence: {type: Header, sessionName: X-Session}}]}
      - {name: tracked, rules: [{path: /tracked, service: pool, sessionPersistence: {sessionName: sid, absoluteTimeout: 1h}}]}
      - {name: injected, rules: [{path: /injected, service: pool, sessionPersistence: {sessionName: "a; Domain=example.test"}}]}
    findings: [UnsupportedValue]
    statuses:
      httproutes/header: {Gateway/edge: Accepted=True PartiallyInvalid=True}
      httproutes/tracked: {Gateway/edge: Accepted=True PartiallyInvalid=True}
    requests:
      - {expect: {headers: {set-cookie: ["~^sid=", "~Max-Age=5400(;|$)"]}}}
      - {path: [/header, /tracked], expect: {headers: {set-cookie: "!~Max-Age"}}}
      - {path: /injected, expect: {status: {200: [0, 1], 500: [0, 1]}, headers: {set-cookie: "!~Domain"}}}

  - name: session-fields-of-1-7
    routes:
      - rules: [{service: pool, sessionPersistence: {absoluteTimeout: 1h, cookie: {name: sid, path: /shop, lifetimeType: Permanent}}}]
      - {name: header, rules: [{path: /header, service: pool, sessionPersistence: {type: Header, header: {name: X-Session}}}]}
      - {name: injected, rules: [{path: /injected, service: pool, sessionPersistence: {cookie: {path: "/; Domain=example.test"}}}]}
    findings: [UnsupportedValue path of a cookie]
    statuses:
      httproutes/route-1: {Gateway/edge: Accepted=True}
      httproutes/header: {Gateway/edge: Accepted=True PartiallyInvalid=True}
      httproutes/injected: {Gateway/edge: Accepted=False}
    requests:
      - {path: /shop, expect: {headers: {set-cookie: ["~^sid=", "~Path=/shop(;|$)", "~Max-Age=3600(;|$)"]}}}
      - {path: /shop, cookies: true, repeat: 10, expect: {backend: previous}}
      - {path: /header, expect: {headers: {set-cookie: null}}}
      - {path: /injected, expect: 500}

  - name: listener-with-filters
    gateway:
      listeners:
        - name: filtered
          protocol: HTTP
          port: 8080
          hostname: admin.<host>
          filters: {requests: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: login, port: 9000}, http: {}}}]}
    routes: [{hostnames: [<host>, admin.<host>]}]
    findings: [UnsupportedValue filters of a listener]
    requests:
      - {scheme: http, expect: {backend: app}}
      - {scheme: http, host: admin.<host>, expect: {status: 404, backend: none}}

  - name: client-certificates
    gateway: {tls: {frontend: {default: {validation: {mode: AllowInsecureFallback, caCertificateRefs: *ca}}}}}
    secrets: {ca: {ca.crt: <client_ca>}}
    routes: [{rules: [{path: /required, policy: required}, {path: /optional, policy: optional}, {path: /alice, policy: alice}, {}]}]
    policies:
      - {name: required, clientCertificate: required}
      - {name: optional, clientCertificate: optional, clientPassCertificate: true}
      - {name: alice, clientSubjectPattern: CN=alice, clientErrorPage: "https://help.test/"}
    statuses: {haptic_routepolicies/required: {HTTPRoute/route-1: Accepted=True}}
    requests:
      - {path: /required, scheme: https, certificate: bob, headers: *forged, expect: {saw: {headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=bob, ssl-client-cert: null}}}}
      - {path: /required, scheme: https, resume: true, expect: {saw: {headers: {ssl-client-subject-dn: CN=bob}}}}
      - {path: /required, scheme: both, headers: *forged, expect: &no-certificate {status: 400, backend: none}}
      - {path: /required, scheme: https, certificate: mallory, expect: *no-certificate}
      - {path: /required, scheme: https, resume: true, expect: *no-certificate}
      - {path: /required, scheme: https, certificate: expired, expect: *no-certificate}
      - {path: /optional, scheme: https, certificate: bob, expect: {saw: {headers: {ssl-client-cert: "~^-----BEGIN%20CERTIFICATE-----%0A"}}}}
      - {path: /optional, scheme: both, headers: *forged, expect: &anonymous {saw: {headers: {ssl-client-cert: null, ssl-client-verify: "!~SUCCESS", ssl-client-subject-dn: null}}}}
      - {path: /optional, scheme: https, certificate: mallory, expect: {status: {200: [0, 1], 400: [0, 1]}, saw: {count: [0, 1], headers: {ssl-client-cert: null, ssl-client-verify: FAILED}}}}
      - {path: /alice, scheme: https, certificate: alice, expect: {backend: app}}
      - {path: /alice, scheme: https, certificate: bob, headers: *forged, expect: 403}
      - {path: /alice, scheme: https, headers: *forged, expect: {status: 302, headers: {location: "https://help.test/"}, backend: none}}
      - {scheme: both, headers: *forged, expect: *anonymous}

  - name: client-certificates-of-the-operator
    gateway: {tls: {frontend: {default: {validation: {mode: AllowInsecureFallback, caCertificateRefs: *ca}}}}}
    secrets: {ca: {ca.crt: <client_ca>}}
    routes: [{namespace: <other_namespace>, rules: [{path: /off, policy: "off"}, {path: /wider, policy: wider}, {path: /.well-known/acme-challenge}]}]
    policies:
      - {targets: [Gateway/edge], clientCertificate: required, clientSubjectPattern: CN=alice}
      - {namespace: <other_namespace>, name: "off", clientCertificate: "off"}
      - {namespace: <other_namespace>, name: wider, clientCertificate: optional, clientSubjectPattern: CN=}
    requests:
      - {path: &paths [/off, /wider, /.well-known/acme-challenge/a], scheme: both, expect: *no-certificate}
      - {path: *paths, scheme: https, certificate: bob, expect: 403}
      - {path: *paths, scheme: https, certificate: alice, expect: {backend: app}}

  - name: client-certificates-without-validation
    routes: [{rules: [{path: /required, policy: required}, {path: /subject, policy: subject}]}]
    policies:
      - {name: required, clientCertificate: required}
      - {name: subject, clientSubjectPattern: CN=alice}
    findings: [UnsupportedValue spec.tls.frontend]
    requests:
      - {path: [/required, /subject], scheme: both, certificate: alice, headers: *forged, expect: {status: {400: [0, 1], 403: [0, 1]}, backend: none}}

  - name: fixed-response-without-backends
    routes: [{rules: [{path: /, backendRefs: []}]}]
    policies: [{targets: [HTTPRoute/route-1], fixedResponseStatus: 418, fixedResponseBody: tea}]
    requests:
      - {expect: {status: 418, body: tea}}

  - name: trusted-proxies-of-a-gateway
    gateway: {}
    routes: [{}]
    policies:
      - {targets: [Gateway/edge], trustedProxies: [<net>.7]}
      - {targets: [HTTPRoute/route-1], allowList: [192.0.2.7], trustedProxies: [0.0.0.0/0], requestHeaders: [{name: X-From, value: $remote_addr}]}
    requests:
      - {source: 7, headers: {X-Forwarded-For: 192.0.2.7}, expect: {saw: {headers: {x-forwarded-for: 192.0.2.7, x-from: 192.0.2.7}}}}
      - {headers: {X-Forwarded-For: 192.0.2.7}, expect: 403}

  - name: credentials-expose-no-wildcard
    routes:
      - rules:
          - path: /
            filters: [{type: CORS, cors: {allowOrigins: ["https://a.test"], allowCredentials: true, exposeHeaders: ["*"]}}]
    requests:
      - {headers: {Origin: "https://a.test"}, expect: {headers: {Access-Control-Allow-Credentials: "true", Access-Control-Expose-Headers: null}}}

  - name: unsupported-filter-at-weight-zero
    routes:
      - rules:
          - path: /
            backendRefs:
              - {name: other, port: 9000, weight: 0, filters: [{type: ExtensionRef, extensionRef: {group: example.test, kind: Other, name: a}}]}
              - {name: app, port: 9000}
    requests:
      - {expect: {backend: app}}

  - name: header-values-of-block-scalars
    routes:
      - rules:
          - matches: [{headers: [{name: X-Kind, value: "a b\n"}]}]
            filters:
              - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-A, value: "a b\n"}]}}
              - {type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: X-B, value: "a b\n"}]}}
    policies:
      - {targets: [HTTPRoute/route-1], responseHeaders: [{name: X-C, value: DENY}, {name: X-D, value: "a b\n"}]}
    requests:
      - {headers: {X-Kind: a b}, expect: {headers: {X-B: a b, X-C: DENY, X-D: a b}, saw: {headers: {x-a: a b}}}}

  - name: satisfy-of-another-policy
    secrets: {keys: {acme: an-invented-key}}
    routes: [{}]
    policies:
      - {name: key, targets: [HTTPRoute/route-1], apiKeySecret: keys}
      - {name: office, targets: [HTTPRoute/route-1], satisfy: any, allowList: [<net>.7]}
    findings: [WeakerAlternative /key ... /office]
    requests:
      - {source: 7}
      - {expect: 401}
