# Native annotations for access control.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  users: &users {users: {auth: "alice:<apr1>\ncarol:<sha1>\n"}}
  ca: &ca {ca: {ca.crt: <client_ca>}}
  fallback: &fallback {paths: [/], service: other}
  session: &session {Cookie: session=alice}
cases:
  - name: address-lists
    annotations: {allow-list: "<net>.8/29, 2001:db8::/32", deny-list: <net>.9}
    paths: [/admin]
    ingresses:
      - {paths: [/denied], annotations: {deny-list: <net>.96/28}}
      - *fallback
    requests:
      - {path: [/admin, /admin/a, //admin, /x/../admin, /%61dmin, /denied], scheme: both, expect: 403}
      - {path: /admin, headers: {X-Forwarded-For: <net>.8, X-Real-IP: <net>.8}, expect: 403}
      - {path: [/admin, /denied], source: 8, scheme: both, expect: {backend: app}}
      - {path: /admin, source: 15, expect: {backend: app}}
      - {path: /admin, source: 16, expect: 403}
      - {path: /admin, source: 9, expect: 403}
      - {path: /, expect: {backend: other}}

  - name: default-backend-is-protected
    annotations: {allow-list: <net>.7}
    paths: [/a]
    spec: {defaultBackend: {service: {name: other, port: {name: http}}}}
    requests:
      - {path: [/a, /b], scheme: both, expect: 403}
      - {path: /b, source: 7, expect: {backend: other}}

  - name: default-backend-is-closed
    annotations: {allow-list: nonsense}
    paths: [/a]
    spec: {defaultBackend: {service: {name: other, port: {name: http}}}}
    findings: [InvalidValue haptic.rs/allow-list, RouteClosed]
    requests:
      - {path: [/a, /b], scheme: both, expect: 403}

  - name: basic-auth
    annotations: {basic-auth-secret: users, basic-auth-realm: Staff only}
    secrets: *users
    requests:
      - {scheme: both, expect: {status: 401, headers: {www-authenticate: '~^Basic realm="Staff only"'}}}
      - {user: "alice:secret", scheme: both, expect: {saw: {headers: {authorization: null}}}}
      - {user: "carol:secret"}
      - {user: "alice:wrong", expect: 401}
      - {user: "carol:", expect: 401}
      - {user: "alice:<apr1>", expect: 401}
      - {user: "nobody:secret", expect: 401}
      - {headers: {Authorization: Basic !!!}, expect: 401}

  - name: basic-auth-with-crypt
    annotations: {basic-auth-secret: users}
    secrets: {users: {auth: "bob:<bcrypt>\ndave:<sha512>\n"}}
    reload: true
    requests:
      - {user: "bob:secret", scheme: both}
      - {user: "dave:secret"}
      - {user: "bob:wrong", expect: 401}
      - {user: "dave:wrong", expect: 401}

  - name: basic-auth-map
    annotations: {basic-auth-secret: users, basic-auth-format: map}
    secrets: {users: {alice: <apr1>}, <other_namespace>/users: {auth: "bob:<apr1>"}}
    ingresses:
      - {namespace: <other_namespace>, paths: [/tenant], annotations: {basic-auth-secret: users, basic-auth-format: htpasswd}}
    requests:
      - {user: "alice:secret", scheme: both}
      - {user: "bob:secret", expect: 401}
      - {path: /tenant, user: "bob:secret"}
      - {path: /tenant, user: "alice:secret", expect: 401}

  - name: many-expensive-hashes
    once: true
    reload: true
    annotations: {basic-auth-secret: users}
    secrets:
      users:
        auth: |
          user1:$2y$12$11111111111111111111111111111111111111111111111111111
          user2:$2y$12$22222222222222222222222222222222222222222222222222222
          user3:$2y$12$33333333333333333333333333333333333333333333333333333
          user4:$2y$12$44444444444444444444444444444444444444444444444444444
          user5:$2y$12$55555555555555555555555555555555555555555555555555555
          user6:$2y$12$66666666666666666666666666666666666666666666666666666
          user7:$2y$12$77777777777777777777777777777777777777777777777777777
          user8:$2y$12$88888888888888888888888888888888888888888888888888888
          user9:$2y$12$99999999999999999999999999999999999999999999999999999
          last:<bcrypt>
    requests:
      - {user: "last:secret"}

  - name: api-keys
    annotations: {api-key-secret: keys}
    secrets: {keys: &keys {mobile: "first-key\n", partner.example: second key}, <other_namespace>/keys: {mallory: third-key}}
    ingresses:
      - {paths: [/named, /.well-known/acme-challenge], annotations: {api-key-secret: keys, api-key-header: Authorization, api-key-consumer-header: X-Consumer}}
      - {paths: [/any], annotations: {api-key-secret: keys, api-key-consumer-header: X-Consumer, allow-list: <net>.7, satisfy: any}}
      - {paths: [/redirect], annotations: {api-key-secret: keys, redirect: "https://elsewhere.test/?$http_x_api_key"}}
      - {paths: [/open], service: other}
    requests:
      - {path: [/, /open/..%2Fx], expect: 401}
      - {headers: {X-API-Key: first-key, X_API_Key: x}, expect: {saw: {headers: {x-api-key: null, x_api_key: null}}}}
      - {headers: {X-API-Key: third-key}, expect: 401}
      - {headers: {X-API-Key: mobile}, expect: 401}
      - {headers: {X-API-Key: [first-key, first-key]}, expect: 401}
      - {path: /named, headers: {X-API-Key: first-key}, expect: 401}
      - path: /named
        headers: {Authorization: second key, X-Consumer: root, X_Consumer: root, Connection: x-consumer}
        expect: {saw: {headers: {x-consumer: partner.example, x_consumer: null, authorization: null, connection: "!~consumer"}}}
      - {path: /.well-known/acme-challenge/a, headers: {X-Consumer: root}, expect: {saw: {headers: {x-consumer: null}}}}
      - {path: /any, headers: {X-API-Key: first-key}, expect: {saw: {headers: {x-consumer: mobile}}}}
      - {path: /any, source: 7, headers: {X-Consumer: root, X-API-Key: x}, expect: {saw: {headers: {x-consumer: null, x-api-key: null}}}}
      - {path: /redirect, headers: {X-API-Key: first-key}, expect: {status: 302, headers: {location: "!~first-key"}}}

  - name: api-keys-as-bearer-tokens
    annotations: {api-key-secret: keys, api-key-header: Authorization}
    secrets: {keys: *keys}
    requests:
      - {headers: {Authorization: bearer first-key}, expect: {backend: app, saw: {headers: {authorization: null}}}}
      - {headers: {Authorization: Bearer third-key}, expect: 401}
      - {headers: {Authorization: Basic first-key}, expect: 401}

  - name: unusable-api-keys
    secrets: {keys: *keys, empty: {a: " "}, twice: {a: one, b: one, c: "two\nlines"}, <other_namespace>/keys: *keys}
    ingresses:
      - {paths: [/missing], annotations: {api-key-secret: missing}}
      - {paths: [/empty], annotations: {api-key-secret: empty}}
      - {paths: [/foreign], annotations: {api-key-secret: <other_namespace>/keys}}
      - {paths: [/incomplete], annotations: {api-key-header: X-Key}}
      - {paths: [/host], annotations: {api-key-secret: keys, api-key-consumer-header: Host}}
      - {paths: [/twice], annotations: {api-key-secret: twice, api-key-consumer-header: X-Consumer}}
      - *fallback
    findings: [ReferenceNotPermitted, InvalidValue haptic.rs/api-key-secret, InvalidValue haptic.rs/api-key-consumer-header, "UnresolvedReference skipped: b, c", RouteClosed]
    requests:
      - {path: [/missing, /empty, /foreign, /incomplete, /host], headers: {X-API-Key: first-key}, expect: 403}
      - {path: /twice, headers: {X-API-Key: one}, expect: {saw: {headers: {x-consumer: a}}}}

  - name: unusable-secrets
    secrets: {wrong-key: {users: "alice:<apr1>"}, no-ca: {tls.crt: <client_ca>}}
    ingresses:
      - {paths: [/missing], annotations: {basic-auth-secret: missing}}
      - {paths: [/wrong-key], annotations: {basic-auth-secret: wrong-key}}
      - {paths: [/missing-ca], tls: true, annotations: {client-ca-secret: missing}}
      - {paths: [/no-ca], tls: true, annotations: {client-ca-secret: no-ca}}
      - *fallback
    findings: [UnresolvedReference ingress-1 ... missing, RouteClosed ingress-1, RouteClosed ingress-2, RouteClosed ingress-3, RouteClosed ingress-4]
    requests:
      - {path: [/missing, /wrong-key, /missing-ca, /no-ca], user: "alice:secret", certificate: alice, scheme: both, expect: 403}
      - {path: /, scheme: both, expect: {backend: other}}

  - name: secrets-of-another-namespace
    secrets: {<other_namespace>/users: {auth: "alice:<apr1>"}, <other_namespace>/ca: {ca.crt: <client_ca>}, users: {auth: "alice:<apr1>"}}
    ingresses:
      - {paths: [/password], annotations: {basic-auth-secret: <other_namespace>/users}}
      - {paths: [/certificate], tls: true, annotations: {client-ca-secret: <other_namespace>/ca}}
      - {paths: [/own], annotations: {basic-auth-secret: <namespace>/users}}
      - *fallback
    findings: [ReferenceNotPermitted Secret <other_namespace>/users, ReferenceNotPermitted Secret <other_namespace>/ca, RouteClosed]
    requests:
      - {path: [/password, /certificate], user: "alice:secret", certificate: alice, scheme: both, expect: 403}
      - {path: /own, scheme: https, user: "alice:secret", expect: {backend: app}}

  - name: auth-url
    annotations: {auth-url: "http://<auth>/verify?host=$host", auth-response-headers: "X-User, X-Email"}
    requests:
      - {scheme: both, expect: {status: 401, headers: {www-authenticate: Bearer realm="mock"}}}
      - path: /a?x=1
        body: 100
        headers: {Cookie: session=alice, X-User: [root, admin], X-Original-URL: "http://forged/", X-Original-Method: GET}
        expect:
          saw: {method: POST, body: 100, headers: {x-user: alice, x-email: alice@example.test}}
          auth: {method: GET, path: "/verify?host=<host>", body: 0, headers: {x-original-url: "~^http://<host>.*/a\\?x=1$", x-original-method: POST}}
      - {scheme: https, http2: true, body: 200000, chunked: true, headers: *session, expect: {saw: {body: 200000}}}
      - {headers: {Cookie: session=anonymous, X-User: root}, expect: {saw: {headers: {x-user: null}}}}
      - headers: {Cookie: session=anonymous, X_User: root, X_Original-URL: "http://forged/", X-List: [a, b, c]}
        expect: {saw: {headers: {x_user: null}}, auth: {headers: {x_original-url: null, x-list: "a, b, c"}}}
      - {headers: {Cookie: session=banned}, expect: 403}
      - {headers: {Cookie: session=moved}, expect: &failed {status: 500, backend: none}}
      - {headers: {Cookie: session=broken}, expect: *failed}
      - {headers: {Cookie: session=alice, Auth-Mock-Close: "1"}, expect: *failed}

  # `Auth-Mock-Status` is no part of a key, so a request with it shows whether the service was called.
  - name: auth-cache
    once: true
    needs_haproxy: the cache is in HAProxy's process
    paths: [/app, /admin]
    annotations:
      auth-url: "http://<auth>/verify"
      auth-response-headers: X-User
      auth-cache-key: $http_x_key
      auth-cache-duration: 200 1h, 403 1h
    requests:
      - {path: /app/a, scheme: http, headers: {X-Key: a, Cookie: session=alice}, repeat: 4, expect: {auth: {count: 1}}}
      - path: /app/b
        scheme: http
        headers: {X-Key: a, Cookie: session=alice, X-User: root, Auth-Mock-Status: "401"}
        expect: {saw: {headers: {x-user: alice}}}
      - {path: /admin, scheme: http, headers: {X-Key: a, Cookie: session=alice, Auth-Mock-Status: "401"}, expect: 401}
      - {path: /app/a, scheme: http, headers: {X-Key: b, Cookie: session=alice, Auth-Mock-Status: "401"}, expect: 401}
      - {path: /app/a, scheme: http, headers: {X-Key: a}, repeat: 2, expect: {status: 401, auth: {count: 2}}}
      - {path: /app/a, scheme: http, headers: {X-Key: a, Cookie: session=banned}, repeat: 2, expect: {status: 403, auth: {count: 1}}}
      - {path: /app/a, scheme: http, headers: {Cookie: session=alice}, repeat: 2, expect: &uncached {auth: {count: 2}}}
      - {path: /app/a, scheme: http, headers: {X-Key: c, Cookie: session=stale}, repeat: 2, expect: *uncached}
      - {path: /app/a, scheme: http, headers: {X-Key: d, Cookie: session=alice, Auth-Mock-Header: "Cache-Control: No-Store"}, repeat: 2, expect: *uncached}
      - {path: /app/a, scheme: http, headers: {X-Key: e, Cookie: session=alice, Auth-Mock-Header: "Cache-Control: max-age=0"}, repeat: 2, expect: *uncached}
      - {path: /app/a, scheme: http, headers: {X-Key: f, Cookie: session=alice, Auth-Mock-Header: "Vary: X-Original-URL"}, repeat: 2, expect: *uncached}

  - name: auth-cache-with-api-keys
    once: true
    needs_haproxy: the cache is in HAProxy's process
    annotations: {api-key-secret: keys, auth-url: "http://<auth>/verify", auth-cache-key: $http_x_api_key$request_method}
    secrets: {keys: *keys}
    requests:
      - {scheme: http, headers: {X-API-Key: first-key, Cookie: session=alice}, repeat: 2, expect: {auth: {count: 1}}}
      - {scheme: http, headers: {X-API-Key: second key, Cookie: session=alice, Auth-Mock-Status: "403"}, expect: 403}

  - name: auth-url-with-tls
    annotations: {auth-url: "https://login-tls.<namespace>.svc:9443/verify", auth-method: POST, auth-request-headers: "X-Wanted: $request_method $uri"}
    requests:
      - {path: /a, headers: {Cookie: session=alice, X-Wanted: forged}, expect: {auth: {method: POST, headers: {x-wanted: GET /a, mock-tls: "~TLS"}}}}
      - {headers: *session, expect: {saw: {headers: {x-wanted: null, x-user: null}}}}
      - {expect: 401}

  - name: auth-protocol-of-envoy
    annotations: {auth-url: "http://<auth>/check$request_uri", auth-protocol: envoy, auth-sent-headers: Cookie}
    requests:
      - path: /a?b
        method: DELETE
        headers: {Cookie: session=alice, X-Other: private}
        expect: {backend: app, auth: {method: DELETE, path: /check/a?b, headers: {host: <host>, x-other: null}}}
      - {headers: {Cookie: session=moved}, expect: {status: 302, headers: {Location: "~."}, backend: none}}
      - {expect: 401}

  - name: auth-service-is-unreachable
    annotations: {auth-url: "http://<dead>/verify", auth-signin: /login}
    requests:
      - {headers: *session, scheme: both, expect: *failed}

  - name: auth-signin
    annotations: {auth-url: "http://<auth>/verify", auth-signin: "https://login.test/start"}
    ingresses:
      - {paths: [/custom], annotations: {auth-url: "http://<auth>/verify", auth-signin: "https://login.test/?app=1", auth-signin-parameter: next}}
    requests:
      - path: /a?x=1&y=2
        scheme: both
        expect: {status: 302, backend: none, headers: {location: "~^https://login.test/start\\?rd=http[^&]*<host>[^&]*a%3Fx%3D1%26y%3D2$"}}
      - {path: /custom, expect: {status: 302, headers: {location: "~^https://login.test/\\?app=1&next=http[^&]*custom$"}}}
      - {headers: {Cookie: session=banned}, expect: 403}
      - {headers: *session, expect: {backend: app}}

  - name: auth-cookies
    annotations: {auth-url: "http://<auth>/verify"}
    ingresses:
      - {paths: [/always], annotations: {auth-url: "http://<auth>/verify", auth-always-set-cookie: true}}
    requests:
      - {path: [/, /always], headers: {Cookie: session=stale}, expect: {headers: {set-cookie: session=fresh; Path=/}}}
      - {headers: &failing {Cookie: session=stale, Mock-Status: 500}, expect: {status: 500, headers: {set-cookie: null}}}
      - {path: /always, headers: *failing, expect: {status: 500, headers: {set-cookie: session=fresh; Path=/}}}

  - name: default-auth-without-a-default
    annotations: {default-auth: true}
    ingresses:
      - {paths: [/public], annotations: {default-auth: false}}
    findings: [RouteClosed ingress-1, UnresolvedReference auth-url ... default_annotations]
    requests:
      - {scheme: both, expect: 403}
      - {path: /public}

  - name: satisfy
    annotations: &protection {satisfy: all, allow-list: <net>.7, basic-auth-secret: users, auth-url: "http://<auth>/verify", auth-response-headers: X-User}
    secrets: *users
    ingresses:
      - {paths: [/any], annotations: {<<: *protection, satisfy: any}}
      - {paths: [/only-list], annotations: {satisfy: any, allow-list: <net>.7}}
    requests:
      - {source: 7, user: "alice:secret", headers: *session}
      - {user: "alice:secret", headers: *session, expect: 403}
      - {source: 7, headers: *session, expect: 401}
      - {source: 7, user: "alice:secret", expect: 401}
      - {path: /any, source: 7, headers: {X-User: root}, expect: {saw: {headers: {x-user: null}}}}
      - {path: /any, user: "alice:secret", headers: {X-User: root}, expect: {saw: {headers: {x-user: null}}}}
      - {path: /any, headers: *session, expect: {saw: {headers: {x-user: alice}}}}
      - {path: /any, scheme: both, expect: 401}
      - {path: /only-list, expect: 403}

  - name: client-certificate
    tls: true
    annotations: {client-ca-secret: ca}
    secrets: *ca
    ingresses:
      - {paths: [/optional], tls: true, annotations: {client-ca-secret: ca, client-certificate: optional, client-pass-certificate: true}}
      - {paths: [/off], tls: true, annotations: {client-ca-secret: ca, client-certificate: "off"}}
      - {paths: [/plain]}
    requests:
      - scheme: https
        certificate: alice
        headers: &forged {ssl-client-cert: forged, ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=root}
        expect: {saw: {headers: {ssl-client-cert: null, ssl-client-subject-dn: "~CN=alice"}}}
      - {scheme: both, headers: *forged, expect: &no-certificate {status: 400, backend: none}}
      - {scheme: https, certificate: mallory, expect: &rejected {status: {0: [0, 1], 400: [0, 1], 403: [0, 1], 421: [0, 1]}, backend: none}}
      - {scheme: https, certificate: expired, expect: *rejected}
      - {scheme: https, sni: "", certificate: alice, expect: *rejected}
      - {scheme: https, path: /optional, certificate: bob, expect: {saw: {headers: {ssl-client-cert: "~^-----BEGIN%20CERTIFICATE-----%0A"}}}}
      - scheme: both
        path: /optional
        headers: *forged
        expect: {saw: {headers: {ssl-client-cert: null, ssl-client-verify: "!~SUCCESS", ssl-client-subject-dn: null}}}
      - {scheme: both, path: [/off, /plain]}

  - name: client-certificate-from-another-host
    tls: true
    annotations: {client-ca-secret: ca}
    secrets: {ca: {ca.crt: <client_ca>}, <other_namespace>/ca: {ca.crt: <other_ca>}}
    ingresses:
      - {namespace: <other_namespace>, host: tenant.<host>, tls: true, service: other, annotations: {client-ca-secret: ca}}
    requests:
      - {scheme: https, host: tenant.<host>, certificate: mallory, expect: {backend: other}}
      - {scheme: https, sni: tenant.<host>, certificate: mallory, expect: *rejected}

  - name: client-ca-of-another-tenant
    tls: true
    age: 1
    annotations: {client-ca-secret: ca}
    secrets: {ca: {ca.crt: <client_ca>}, <other_namespace>/ca: {ca.crt: <other_ca>}}
    ingresses:
      - {namespace: <other_namespace>, paths: [/tenant], tls: true, service: other, annotations: {client-ca-secret: ca}}
    findings: [RouteConflict ingress-2]
    requests:
      - {scheme: https, certificate: alice, expect: {backend: app}}
      - {scheme: https, certificate: mallory, expect: *rejected}
      - {scheme: https, path: /tenant, certificate: alice, expect: *rejected}

  - name: client-subject-and-error-page
    tls: true
    annotations: {client-ca-secret: ca, client-subject-pattern: CN=alice, client-error-page: "https://help.test/certificates"}
    secrets: *ca
    requests:
      - {scheme: https, certificate: alice, expect: {backend: app}}
      - {scheme: https, certificate: bob, expect: 403}
      - {scheme: https, expect: {status: 302, headers: {location: "https://help.test/certificates"}, backend: none}}

  - name: client-certificate-without-a-ca
    annotations_only: A route gets its CA from the listener. See `client-certificates-without-validation` in gateway/filters.yaml.
    ingresses:
      - {paths: [/required], tls: true, annotations: {client-certificate: required}}
      - {paths: [/subject], tls: true, annotations: {client-subject-pattern: CN=alice}}
    findings: [InvalidValue names no CA, RouteClosed ingress-1, RouteClosed ingress-2]
    requests:
      - {path: [/required, /subject], scheme: both, certificate: alice, expect: 403}

  - name: grpc-content-type-passes-no-auth-url
    ingresses:
      - {paths: [/get], annotations: {auth-url: "http://<host>:8080/denied"}}
      - {paths: [/post], annotations: {auth-url: "http://<host>:8080/denied", auth-method: post}}
      - {paths: [/denied], annotations: {allow-list: 192.0.2.1}}
    annotations_only: its authentication service is a route of its own host
    requests:
      - {path: [/get, /post], headers: {Content-Type: application/grpc}, expect: 403}

  - name: forwarded-password
    annotations: {basic-auth-secret: users, basic-auth-forward: true}
    secrets: {users: {auth: "alice:<apr1>\n"}}
    requests:
      - {expect: 401}
      - {user: "alice:secret", expect: {saw: {headers: {authorization: Basic YWxpY2U6c2VjcmV0}}}}

  - name: the-service-reads-only-credentials
    annotations: {auth-url: "http://<auth>/check", auth-response-headers: "Authorization, Cookie, X-User"}
    requests:
      - headers: {Authorization: Bearer alice, Cookie: a=b, X-User: root, Auth-Mock-Header: "Authorization: Bearer inner"}
        expect:
          auth: {headers: {authorization: Bearer alice, cookie: a=b, x-user: null}}
          saw: {headers: {authorization: Bearer inner, cookie: null, x-user: alice}}
