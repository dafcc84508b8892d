# Native annotations for paths, hosts, redirects and canaries.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
cases:
  - name: path-types
    path_type: ImplementationSpecific
    paths: [/default]
    ingresses:
      - {paths: [/prefix], path_type: ImplementationSpecific, annotations: {path-type: prefix}}
      - {paths: [/exact], path_type: ImplementationSpecific, annotations: {path-type: exact}}
      - {paths: [/begin, {path: /typed, path_type: Prefix}], path_type: ImplementationSpecific, annotations: {path-type: begin}}
      - {paths: ["/item/[0-9]+$"], path_type: ImplementationSpecific, annotations: {path-type: regex}}
      - {paths: [/], service: other}
    requests:
      - path: [/default/a, /prefix, /prefix/a, /exact, "/exact?a=1", /begin, /beginning, /begin/a, /typed/a, /item/12]
        scheme: both
        expect: {backend: app}
      - {path: [/defaults, /prefixes, /exact/a, /exactly, /begi, /typeds, /item/a, /item/12/a, /a/item/12], expect: {backend: other}}

  - name: use-regex
    annotations: {use-regex: true}
    paths: ["/v[0-9]+/users", "/a|/b"]
    ingresses:
      - {paths: [/], service: other}
    requests:
      - {path: [/v1/users, /V22/USERS/7, /v1/usersx, /a, /b], scheme: both, expect: {backend: app}}
      - {path: [/v/users, /x/v1/users, /x/b, "/x?/v1/users"], expect: {backend: other}}
      - {host: nobody.<host>, path: /b, expect: 404}

  - name: regex-isolation
    paths: [/shop, {path: /cart, path_type: Exact}]
    ingresses:
      - {namespace: <other_namespace>, paths: ["/.*"], service: other, annotations: {use-regex: true, rewrite-target: /taken}}
    requests:
      - {path: /shop/a, scheme: both, expect: {backend: app, saw: {path: /shop/a}}}
      - {path: /cart, expect: {backend: app, saw: {path: /cart}}}
      - {path: [/SHOP, /shopping, /cart/a], expect: {backend: other, saw: {path: /taken}}}

  - name: regex-cannot-take-older-regex
    annotations: {use-regex: true}
    paths: ["/api/[0-9]+"]
    ingresses:
      - {namespace: <other_namespace>, paths: ["/api/[0-9]+(?:longer-text)?"], service: other, annotations: {use-regex: true}}
    requests:
      - {path: /api/1, expect: {backend: app}}

  - name: invalid-regex
    annotations: {use-regex: true}
    paths: ["/bad(", "/good/[0-9]"]
    ingresses:
      - {namespace: <other_namespace>, paths: [/plain], service: other}
    findings: [InvalidValue /bad(]
    requests:
      - {path: /good/1, expect: {backend: app}}
      - {path: /plain, expect: {backend: other}}

  # A lookahead has no linear search, so the match stops at the backtracking limit. Treating that as a mismatch could select a route with less protection.
  - name: slow-regex
    paths: [/aaaa]
    ingresses:
      - {namespace: <other_namespace>, paths: ["/(?=a)(a+)+$"], service: other, annotations: {use-regex: true}}
    requests:
      - {path: /aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!, expect: {status: 500, milliseconds: [0, 3000]}}
      - {path: /aaaa/b, expect: {backend: app}}

  - name: rewrite-target
    conversion_note: only one of its readings
    annotations: {use-regex: true, rewrite-target: /new/$2}
    paths: ["/old(/|$)(.*)"]
    ingresses:
      - {paths: ["/away/(.*)"], annotations: {use-regex: true, rewrite-target: "https://example.test/$1"}}
    requests:
      - {path: "/old/a/b?x=1", scheme: both, expect: {saw: {path: "/new/a/b?x=1"}}}
      - {path: /old, expect: {saw: {path: /new/}}}
      - {path: /old/a%0D%0AX-Injected:%201, expect: {saw: {headers: {x-injected: null}}}}
      - {path: /away/a, scheme: both, expect: {status: 302, headers: {location: "https://example.test/a"}, backend: none}}

  - name: fixed-rewrite-target
    annotations: {rewrite-target: /}
    paths: [/fixed]
    requests:
      - {path: "/fixed/a?x=1", expect: {saw: {path: "/?x=1"}}}

  - name: replace-prefix
    annotations: {replace-prefix: /v2}
    paths: [/api]
    ingresses:
      - {paths: [/strip], annotations: {replace-prefix: /}}
      - {paths: [/], annotations: {replace-prefix: /root}}
    requests:
      - {path: "/api/users?x=1", scheme: both, expect: {saw: {path: "/v2/users?x=1"}}}
      - {path: /api, expect: {saw: {path: /v2}}}
      - {path: /strip/a, expect: {saw: {path: /a}}}
      - {path: [/strip, /strip/], expect: {saw: {path: /}}}
      - {path: /a, expect: {saw: {path: /root/a}}}

  - name: replace-path
    annotations:
      replace-path: |
        ^/a/(.*) /b/$1
        ^/b/([0-9]+)$ /number/$1
    requests:
      - {path: "/a/x?q=1", scheme: both, expect: {saw: {path: "/b/x?q=1"}}}
      - {path: /a/7, expect: {saw: {path: /number/7}}}
      - {path: /c/a/7, expect: {saw: {path: /c/a/7}}}

  - name: host-aliases
    annotations: {host-aliases: "one.<host>, two.<host>, taken.<host>", allow-list: <client>}
    paths: [/a]
    ingresses:
      - {namespace: <other_namespace>, host: taken.<host>, paths: [/a], service: other, age: 1}
    findings: [RouteConflict]
    requests:
      - {host: one.<host>, path: /a, scheme: both, expect: {saw: {headers: {host: "~^one\\."}}}}
      - {host: two.<host>, path: /a, expect: {backend: app}}
      - {host: two.<host>, path: /a, source: 7, expect: 403}
      - {host: one.<host>, path: /b, expect: 404}
      - {host: taken.<host>, path: /a, expect: {backend: other}}

  - name: redirect
    annotations: {redirect: "https://example.test/new"}
    paths: [/fixed]
    ingresses:
      - {paths: [/keep], annotations: {redirect: "https://example.test$request_uri", redirect-code: 301}}
      - {paths: [/path], annotations: {redirect: /elsewhere, redirect-code: 307}}
      - {paths: [/]}
    requests:
      - {path: "/fixed/a?x=1", scheme: both, expect: {status: 302, headers: {location: "https://example.test/new"}, backend: none}}
      - {path: "/keep/a?x=1", expect: {status: 301, headers: {location: "https://example.test/keep/a?x=1"}}}
      - {path: /path, body: 10, expect: {status: 307, headers: {location: "~/elsewhere$"}}}
      - {path: /, expect: {backend: app}}

  - name: app-root
    annotations: {app-root: /start}
    requests:
      - {path: /, scheme: both, expect: {status: 302, headers: {location: "~/start$"}, backend: none}}
      - {path: [/start, /a/], expect: {backend: app}}

  - name: www-redirect
    annotations: {www-redirect: true}
    host: [<host>, www.second.<host>]
    requests:
      - {host: www.<host>, path: "/a?x=1", expect: {status: 308, headers: {location: "http://<host>/a?x=1"}}}
      - {host: www.<host>, scheme: https, expect: {status: 308, headers: {location: "https://<host>/"}}}
      - {host: second.<host>, expect: {status: 308, headers: {location: "http://www.second.<host>/"}}}
      - {scheme: both, expect: {backend: app}}

  - name: redirect-from
    annotations: {redirect-from: "old.<host>, taken.<host>", redirect-from-code: 301}
    ingresses:
      - {namespace: <other_namespace>, host: taken.<host>, service: other, age: 1}
    requests:
      - {host: old.<host>, path: "/a?x=1", expect: {status: 301, headers: {location: "http://<host>/a?x=1"}}}
      - {host: taken.<host>, path: [/, /a], expect: {backend: other}}

  - name: https-redirect
    tls: true
    annotations: {https-redirect: true}
    ingresses:
      - {paths: [/custom], annotations: {https-redirect: true, https-redirect-code: 301, https-redirect-port: 8443}}
      - {paths: [/plain], annotations: {https-redirect: false, https-redirect-code: 301}}
    requests:
      - {path: "/a?x=1", expect: {status: 308, headers: {location: "https://<host>/a?x=1"}, backend: none}}
      - {path: /custom, expect: {status: 301, headers: {location: "https://<host>:8443/custom"}}}
      - {path: [/a, /custom], scheme: https, expect: {backend: app}}
      - {path: [/plain, /.well-known/acme-challenge/token], expect: {backend: app}}

  - name: hsts
    annotations: {hsts: max-age=600; includeSubDomains}
    ingresses:
      - {paths: [/policy], annotations: {hsts: max-age=60, max-body-size: 1k}}
      - {paths: [/plain]}
    requests:
      - {scheme: https, expect: {headers: {strict-transport-security: max-age=600; includeSubDomains}}}
      - {scheme: https, path: /policy, expect: {headers: {strict-transport-security: max-age=60}}}
      - {path: [/, /policy], expect: {headers: {strict-transport-security: null}}}
      - {scheme: https, path: /plain, expect: {headers: {strict-transport-security: null}}}

  - name: canary-header-and-cookie
    ingresses:
      - {}
      - {service: canary, annotations: {canary: true, canary-header: X-Canary, canary-cookie: beta}}
    forbidden_findings: [RouteConflict]
    requests:
      - {repeat: 5, expect: {backend: app}}
      - {headers: {X-Canary: always}, scheme: both, expect: {backend: canary}}
      - {headers: {X-Canary: sometimes}, expect: {backend: app}}
      - {headers: {Cookie: a=1; beta=always}, expect: {backend: canary}}
      - {headers: {Cookie: beta=always, X-Canary: never}, expect: {backend: app}}
      - {headers: {Cookie: beta=never, X-Canary: always}, expect: {backend: canary}}

  - name: canary-header-value
    paths: [/value, /pattern]
    ingresses:
      - {paths: [/value], service: canary, annotations: {canary: true, canary-header: X-Group, canary-header-value: early birds}}
      - {paths: [/pattern], service: canary, annotations: {canary: true, canary-header: X-Group, canary-header-pattern: "^qa-[0-9]+$"}}
    requests:
      - {path: /value, headers: {X-Group: early birds}, expect: {backend: canary}}
      - {path: /pattern, headers: {X-Group: qa-7}, expect: {backend: canary}}
      - {path: [/value, /pattern], headers: {X-Group: always}, expect: {backend: app}}
      - {path: /pattern, headers: {X-Group: qa-x}, expect: {backend: app}}

  - name: canary-weight
    paths: [/none, /half, /all]
    ingresses:
      - {paths: [/none], service: canary, annotations: {canary: true, canary-weight: 0}}
      - {paths: [/half], service: canary, annotations: {canary: true, canary-weight: 500, canary-weight-total: 1000}}
      - {paths: [/all], service: canary, annotations: {canary: true, canary-weight: 100, canary-cookie: beta}}
    requests:
      - {path: /none, repeat: 10, expect: {backend: app}}
      - {path: /half, repeat: 60, concurrency: 4, expect: {backend: {app: [10, 50], canary: [10, 50]}}}
      - {path: /all, repeat: 10, expect: {backend: canary}}
      - {path: /all, headers: {Cookie: beta=never}, expect: {backend: app}}

  - name: canary-keeps-the-main-policy
    annotations: {allow-list: <client>, replace-prefix: /v2}
    ingresses:
      - {service: canary, age: 1, annotations: {canary: true, canary-weight: 100}}
    requests:
      - {path: /a, expect: {backend: canary, saw: {path: /v2/a}}}
      - {source: 7, scheme: both, expect: 403}

  - name: canary-of-another-namespace
    ingresses:
      - {}
      - {namespace: <other_namespace>, service: canary, annotations: {canary: true, canary-weight: 100}}
    requests:
      - {repeat: 5, scheme: both, expect: {backend: app}}
