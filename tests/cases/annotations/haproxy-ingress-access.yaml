prefix: haproxy-ingress.github.io/
cases:
  - name: allowlist
    ingresses:
      - {paths: [/new], annotations: {allowlist-source-range: "<net>.0/28, !<net>.8"}}
      - {paths: [/old], annotations: {whitelist-source-range: <net>.7}}
      - {paths: [/both], annotations: {allowlist-source-range: <net>.7, whitelist-source-range: <client>}}
    requests:
      - {path: [/new, /old, /both], source: 7}
      - {path: [/new, /old, /both], scheme: both, expect: 403}
      - {path: /new, source: 8, expect: 403}
  - name: denylist
    annotations: {denylist-source-range: <net>.7, allowlist-source-range: "!<net>.8"}
    requests:
      - {source: 7, scheme: both, expect: 403}
      - {source: 8, expect: 403}
      - {source: 9}
  - name: bad-lists-close
    ingresses:
      - {paths: [/allow], annotations: {allowlist-source-range: "<client>, !office"}}
      - {paths: [/empty], annotations: {allowlist-source-range: "!"}}
      - {paths: [/deny], annotations: {denylist-source-range: "192.0.2.0/24, !192.0.2.1"}}
    findings: [InvalidValue allowlist-source-range, InvalidValue denylist-source-range, RouteClosed]
    requests: [{path: [/allow, /empty, /deny], expect: 403}]
  - name: allowlist-source-header
    annotations: {allowlist-source-header: X-Client, allowlist-source-range: 192.0.2.0/24}
    requests:
      - {headers: {X-Client: 192.0.2.9}}
      - {headers: {X-Client: 198.51.100.9}, expect: 403}
  - name: basic-auth
    secrets: {users: {auth: "alice:<apr1>\nbob::secret"}}
    ingresses:
      - {paths: [/default], annotations: {auth-secret: users}}
      - {paths: [/named], annotations: {auth-type: basic, auth-secret: users, auth-realm: Staff only}}
    requests:
      - {path: /default, expect: {status: 401, headers: {WWW-Authenticate: "~localhost"}}}
      - {path: /named, user: "alice:wrong", expect: {status: 401, headers: {WWW-Authenticate: "~Staff only"}}}
      - {path: [/default, /named], user: "alice:secret", scheme: both}
      - {path: /default, user: "bob:secret"}
  - name: auth-url
    annotations: {auth-url: "http://<auth>/check", auth-method: POST, auth-headers-request: "*", auth-headers-fail: "*"}
    requests:
      - {scheme: both, expect: 401}
      - {headers: {Cookie: session=banned}, expect: 403}
      - {headers: {Cookie: session=moved}, expect: {status: 302, backend: none}}
      - {headers: {Cookie: session=broken}, expect: {status: 500, backend: none}}
      - headers: {Cookie: session=alice, X-User: forged}
        expect: {auth: {method: POST, path: /check}, saw: {headers: {X-User: alice, X-Email: alice@example.test}}}
  - name: auth-service
    ingresses:
      - {paths: [/short], annotations: {auth-url: "svc://login:9000/check"}}
      - {paths: [/long], annotations: {auth-url: "service://<namespace>/login:http/check"}}
      - {paths: [/foreign], annotations: {auth-url: "svc://<other_namespace>/login:9000/check"}}
    findings: [ReferenceNotPermitted Service <other_namespace>/login, RouteClosed]
    requests:
      - {path: [/short, /long], expect: 401}
      - {path: /foreign, headers: {Cookie: session=alice}, expect: 403}
      - {path: [/short, /long], headers: {Cookie: session=alice}, expect: {auth: {path: /check}}}
  - name: auth-headers-succeed
    ingresses:
      - {paths: [/listed], annotations: {auth-url: "http://<auth>/", auth-headers-succeed: X-User}}
      - {paths: [/wildcard], annotations: {auth-url: "http://<auth>/", auth-headers-succeed: X-Us*}}
      - {paths: [/none], annotations: {auth-url: "http://<auth>/", auth-headers-succeed: "-"}}
    requests:
      - {path: [/listed, /wildcard], headers: {Cookie: session=alice}, expect: {saw: {headers: {X-User: alice, X-Email: null}}}}
      - {path: /listed, headers: {Cookie: session=anonymous, X-User: forged}, expect: {saw: {headers: {X-User: null}}}}
      - {path: /none, headers: {Cookie: session=alice}, expect: {saw: {headers: {X-User: null}}}}
  - name: auth-signin
    annotations: {auth-url: "http://<auth>/", auth-signin: "https://login.test/start?rd=%[path]"}
    requests:
      - {path: /a, expect: &signin {status: 302, backend: none, headers: {Location: "https://login.test/start?rd=/a"}}}
      - {path: /a, headers: {Cookie: session=banned}, expect: *signin}
  - name: oauth
    needs_haproxy: The backend itself responds with 401.
    annotations: {oauth: oauth2_proxy}
    paths: [/, {path: /oauth2, service: login}]
    requests:
      - {path: [/a, /oauth2-not], expect: {status: 302, backend: none, headers: {Location: "~/oauth2/start\\?rd="}}}
      # The mock's own 401 shows that the request reached it.
      - {path: /oauth2/start, expect: {status: 401, auth: {path: /oauth2/start}}}
      - headers: {Cookie: session=alice, X-Auth-Request-Email: forged, Auth-Mock-Header: "X-Auth-Request-Email: alice@example.test"}
        expect: {auth: {path: /oauth2/auth}, saw: {headers: {X-Auth-Request-Email: alice@example.test, X-User: null}}}
  - name: oauth-in-another-ingress
    annotations: {oauth: oauth2-proxy, oauth-uri-prefix: /sso/, oauth-headers: "X-User:req.auth_response_header.x_user, X-Email"}
    ingresses:
      - {paths: [/sso], service: login}
    requests:
      - {expect: {status: 302, backend: none, headers: {Location: "~/sso/start\\?rd="}}}
      - {headers: {Cookie: session=alice}, expect: {auth: {path: /sso/auth}, saw: {headers: {X-User: alice, X-Email: alice@example.test}}}}
  - name: oauth-without-proxy-closes
    annotations: {oauth: oauth2_proxy}
    ingresses:
      - {namespace: <other_namespace>, paths: [/oauth2], service: login}
    findings: [UnresolvedReference oauth, RouteClosed]
    requests: [{headers: {Cookie: session=alice}, expect: 403}]
  - name: client-certificate
    secrets: &ca {ca: {ca.crt: <client_ca>}}
    tls: true
    annotations: {auth-tls-secret: ca, auth-tls-cert-header: true}
    requests:
      - {scheme: https, expect: {status: 400, backend: none}}
      - scheme: https
        certificate: alice
        headers: &forged {X-SSL-Client-CN: forged, X-SSL-Client-DN: forged, X-SSL-Client-SHA1: forged, X-SSL-Client-SHA2: forged, X-SSL-Client-Cert: forged}
        expect:
          saw:
            headers: {X-SSL-Client-CN: alice, X-SSL-Client-DN: "~CN=alice", X-SSL-Client-SHA1: "~^[0-9a-f]{40}$", X-SSL-Client-SHA2: null, X-SSL-Client-Cert: "~^MII[A-Za-z0-9+/=]+$"}
  - name: optional-client-certificate
    secrets: *ca
    tls: true
    annotations: {auth-tls-secret: ca, auth-tls-verify-client: optional}
    requests:
      - scheme: https
        headers: *forged
        expect: {saw: {headers: {X-SSL-Client-CN: null, X-SSL-Client-DN: null, X-SSL-Client-SHA1: null, X-SSL-Client-SHA2: null, X-SSL-Client-Cert: null}}}
  - name: forged-certificate-headers
    secrets: *ca
    ingresses:
      - {paths: [/], tls: true, annotations: {auth-tls-secret: ca, auth-tls-verify-client: optional}}
      - {paths: [/sibling]}
      - {host: open.<host>}
    requests:
      - path: /sibling
        scheme: https
        headers: {<<: *forged, X_SSL_Client_CN: forged, X-SSL_Client-DN: forged, X-SSL-Client-Note: kept}
        expect: &removed
          saw:
            headers:
              {X-SSL-Client-CN: null, X-SSL-Client-DN: null, X-SSL-Client-SHA1: null, X-SSL-Client-SHA2: null, X-SSL-Client-Cert: null,
                X_SSL_Client_CN: null, X-SSL_Client-DN: null, X-SSL-Client-Note: kept}
      - {host: open.<host>, scheme: both, headers: {<<: *forged, X_SSL_Client_CN: forged, X-SSL-Client-Note: kept}, expect: *removed}
  - name: own-keys-keep-the-default-protection
    settings:
      default_annotations:
        haproxy-ingress.github.io/denylist-source-range: <net>.9
        haproxy-ingress.github.io/secure-verify-ca-secret: <namespace>/ca
    secrets: {ca: {ca.crt: <other_ca>}}
    reload: true
    ingresses:
      - {paths: [/list], annotations: {allowlist-source-range: "<net>.0/28, !<net>.8"}}
      - {paths: [/tls], service: secure, annotations: {secure-backends: true, secure-sni: backend.test}}
    requests:
      - {path: /list, source: 7}
      - {path: /list, source: 8, expect: 403}
      - {path: /list, source: 9, expect: 403}
      - {path: /tls, expect: {status: 503, backend: none}}
  - name: client-error-page
    secrets: *ca
    tls: true
    annotations: {auth-tls-secret: ca, auth-tls-error-page: "https://help.test/certificate"}
    requests:
      - {scheme: https, expect: {status: 302, backend: none, headers: {Location: "https://help.test/certificate"}}}
  - name: unsupported-restrictions-close
    ingresses:
      - {paths: [/waf], annotations: {waf: modsecurity, waf-mode: deny}}
      - {paths: [/old], annotations: {ingress.kubernetes.io/waf: modsecurity}}
      - {paths: [/header], annotations: {http-header-match: "X-Key: a"}}
      - {paths: [/regex], annotations: {http-header-match-regex: "X-Key: ^a"}}
      - {paths: [/frontend], annotations: {http-frontend: Internal}}
      - {paths: [/tcp], annotations: {tcp-service-port: 5432}}
    findings: [UnsupportedAnnotation waf, UnsupportedAnnotation http-header-match, UnsupportedAnnotation http-frontend, UnsupportedAnnotation tcp-service-port, RouteClosed]
    requests: [{path: [/waf, /old, /header, /regex, /frontend, /tcp], scheme: both, expect: 403}]
  - name: service-list-under-the-old-prefix-wins
    annotations: {allowlist-source-range: <net>.0/24}
    service_annotations: {app: {ingress.kubernetes.io/allowlist-source-range: <net>.7}}
    requests:
      - {expect: 403}
      - {source: 7}
