# Native annotations for headers, CORS and limits.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  preflight: &preflight {Origin: "https://app.example", Access-Control-Request-Method: PUT, Access-Control-Request-Headers: X-Custom}
cases:
  - name: request-headers
    annotations:
      upstream-host: internal.$host
      request-headers: |
        X-Fixed: 100% "quoted" $$5 %[src] # text
        X-Variables: $scheme $request_method ${arg_id} $cookie_user $http_x_source $remote_addr $namespace
      remove-request-headers: X-Secret, X-Internal
    ingresses:
      - {namespace: <other_namespace>, paths: [/plain]}
    requests:
      - path: /?id=7
        scheme: http
        headers: {X-Fixed: [forged, twice], X-Source: web, Cookie: user=alice, X-Secret: [a, b], X-Internal: c}
        expect:
          saw:
            headers:
              host: internal.<host>
              x-fixed: '100% "quoted" $5 %[src] # text'
              x-variables: http GET 7 alice web <client> <namespace>
              x-secret: null
              x-internal: null
      - {scheme: https, http2: true, expect: {saw: {headers: {host: internal.<host>, x-variables: "~^https GET "}}}}
      - {path: /plain, headers: {X-Secret: a}, expect: {saw: {headers: {host: "~^<host>", x-fixed: null, x-secret: a}}}}

  - name: request-header
    annotations: {request-header: "100% %[src]"}
    requests:
      - {scheme: both, expect: {saw: {headers: {x-haptic-note: "100% %[src]"}}}}

  - name: response-headers
    annotations:
      response-headers: |
        X-Frame-Options: DENY
        Content-Security-Policy: default-src 'self'; img-src *
        X-Host: $host
      remove-response-headers: X-Powered-By
    ingresses:
      - {paths: [/plain]}
    requests:
      - scheme: both
        headers: {Mock-Header: ["X-Frame-Options: ALLOWALL", "X-Powered-By: PHP"]}
        expect:
          headers: {x-frame-options: DENY, content-security-policy: "default-src 'self'; img-src *", x-host: <host>, x-powered-by: null}
      - {headers: {Mock-Status: 500}, expect: {status: 500, headers: {x-frame-options: DENY}}}
      - {path: /plain, headers: {Mock-Header: "X-Powered-By: PHP"}, expect: {headers: {x-frame-options: null, x-powered-by: PHP}}}

  - name: replace-location
    annotations: {replace-location: "^http://internal/(.*) https://example.test/app/$1"}
    requests:
      - scheme: both
        headers: {Mock-Status: 302, Mock-Header: "Location: http://internal/a?x=1"}
        expect: {status: 302, headers: {location: "https://example.test/app/a?x=1"}}
      - {headers: {Mock-Header: "Refresh: 5; url=http://internal/a"}, expect: {headers: {refresh: "5; url=https://example.test/app/a"}}}
      - {headers: {Mock-Status: 302, Mock-Header: "Location: http://else/a"}, expect: {status: 302, headers: {location: "http://else/a"}}}

  - name: replace-cookies
    annotations: {replace-cookie-path: "^/internal/(.*) /app/$1", replace-cookie-domain: "^internal$ example.test"}
    requests:
      - scheme: both
        headers: {Mock-Header: ["Set-Cookie: a=/internal/1; Path=/internal/x; Domain=internal; HttpOnly", "Set-Cookie: b=2; Path=/else"]}
        expect: {headers: {set-cookie: "a=/internal/1; Path=/app/x; Domain=example.test; HttpOnly, b=2; Path=/else"}}

  - name: client-address-header
    annotations: {client-address-header: X-Client, allow-list: 192.0.2.0/24}
    ingresses:
      - {paths: [/strict], annotations: {allow-list: 192.0.2.0/24}}
    requests:
      - {headers: {X-Client: 192.0.2.7}, scheme: both, expect: {saw: {headers: {x-forwarded-for: 192.0.2.7, x-real-ip: 192.0.2.7}}}}
      - {headers: {X-Client: 198.51.100.7}, expect: 403}
      - {headers: {X-Client: nonsense}, expect: 403}
      - {expect: 403}
      - {path: /strict, headers: {X-Client: 192.0.2.7, X-Forwarded-For: 192.0.2.7}, expect: 403}

  - name: access-log
    annotations: {access-log: false}
    paths: [/silent]
    ingresses:
      - {paths: [/logged], annotations: {access-log: true}}
    requests:
      - {path: /silent, scheme: both}
      - {path: /logged}
    access_log: [~/logged, "!~/silent"]

  - name: cors-defaults
    annotations: {cors: true}
    ingresses:
      - {paths: [/plain], annotations: {cors: false, cors-origins: "*"}}
    requests:
      - method: OPTIONS
        scheme: both
        headers: *preflight
        expect:
          status: 204
          backend: none
          headers:
            access-control-allow-origin: "*"
            access-control-allow-methods: "~PUT|\\*"
            access-control-allow-headers: "~(?i)x-custom|\\*"
            access-control-allow-credentials: null
      - {headers: {Origin: "https://app.example"}, expect: {backend: app, headers: {access-control-allow-origin: "*"}}}
      - {path: /plain, method: OPTIONS, headers: *preflight, expect: {backend: app, headers: {access-control-allow-origin: null}}}

  - name: cors
    annotations:
      cors: true
      cors-origins: https://app.example, https://*.shop.example
      cors-methods: GET, PUT
      cors-headers: X-Custom, Authorization
      cors-expose: X-Total
      cors-credentials: true
      cors-max-age: 10m
    requests:
      - method: OPTIONS
        scheme: both
        headers: *preflight
        expect:
          status: 204
          headers:
            access-control-allow-origin: https://app.example
            access-control-allow-methods: "~^GET, ?PUT$"
            access-control-allow-headers: "~(?i)^X-Custom, ?Authorization$"
            access-control-allow-credentials: "true"
            access-control-max-age: "600"
      - headers: {Origin: "https://eu.shop.example"}
        expect:
          headers: {access-control-allow-origin: "https://eu.shop.example", access-control-expose-headers: "~(?i)^X-Total$", vary: "~(?i)origin"}
      - {headers: {Origin: "https://app.example.evil.test"}, expect: &no-cors {headers: {access-control-allow-origin: null}}}
      - {headers: {Origin: "https://appxexample"}, expect: *no-cors}
      - {headers: {Origin: "https://evilshop.example"}, expect: *no-cors}
      - {headers: {Origin: "http://app.example"}, expect: *no-cors}

  - name: cors-any-origin-with-credentials
    annotations: {cors: true, cors-credentials: true}
    requests:
      # Echoing the origin would let every site read responses with the user's cookies.
      - {headers: {Origin: "https://evil.test"}, expect: {headers: {access-control-allow-origin: "*"}}}

  - name: cors-origin-pattern
    annotations: {cors: true, cors-origin-pattern: "^https://pr-[0-9]+\\.example$"}
    requests:
      - {headers: {Origin: "https://pr-7.example"}, scheme: both, expect: {headers: {access-control-allow-origin: "https://pr-7.example"}}}
      - {headers: {Origin: "https://pr-x.example"}, expect: *no-cors}

  - name: cors-preflight-needs-no-login
    annotations: {cors: true, auth-url: "http://<auth>/verify"}
    requests:
      - {method: OPTIONS, headers: *preflight, expect: {status: 204, backend: none}}
      - {headers: {Origin: "https://app.example"}, expect: 401}

  - name: max-body-size
    annotations: {max-body-size: 100k}
    ingresses:
      - {paths: [/unlimited], annotations: {max-body-size: 0}}
      - {paths: [/large], annotations: {max-body-size: 16384m}}
      - {namespace: <other_namespace>, paths: [/plain]}
    requests:
      - {body: 102400, scheme: both, expect: &fits {saw: {body: 102400}}}
      - {body: 102401, scheme: both, expect: &too-large {status: 413, backend: none}}
      - {body: 102400, scheme: https, http2: true, expect: *fits}
      - {body: 102401, scheme: https, http2: true, repeat: 3, expect: *too-large}
      - {body: 100000, chunked: true, scheme: both, expect: {saw: {body: 100000}}}
      - {body: 200000, chunked: true, scheme: both, expect: *too-large}
      - {body: 100000, chunked: true, scheme: https, http2: true, expect: {saw: {body: 100000}}}
      - {body: 200000, chunked: true, scheme: https, http2: true, expect: *too-large}
      - {path: [/unlimited, /large, /plain], body: 1100000, expect: {saw: {body: 1100000}}}
      - {path: /plain, body: 200000, chunked: true, expect: {saw: {body: 200000}}}

  - name: max-body-size-within-one-buffer
    annotations: {max-body-size: 1k}
    requests:
      - {body: 1024, chunked: true, expect: {saw: {body: 1024}}}
      - {body: 1025, chunked: true, scheme: both, expect: *too-large}
      - {body: 1025, chunked: true, scheme: https, http2: true, expect: *too-large}

  - name: rate-limit
    annotations: {rate-limit: 3/1h, limit-exempt: <net>.9}
    paths: [/a, /b]
    ingresses:
      - {namespace: <other_namespace>, name: ingress-1, paths: [/tenant], annotations: {rate-limit: 3/1h, limit-status: 503}}
      - {paths: [/plain]}
    requests:
      - {path: /a, repeat: 5, expect: {status: [200, 200, 200, 429, 429]}}
      - {path: /b, scheme: both, headers: {X-Forwarded-For: <net>.9}, expect: {status: 429, backend: none}}
      - {path: /a, source: 7}
      - {path: /a, source: 9, repeat: 5}
      - {path: /tenant, repeat: 4, expect: {status: [200, 200, 200, 503]}}
      - {path: /plain, repeat: 5}

  - name: rate-limit-burst
    annotations: {rate-limit: "1000/1s, 1/1h burst 2"}
    ingresses:
      - {paths: [/refill], annotations: {rate-limit: 1/1s}}
    requests:
      - {repeat: 6, expect: {status: [200, 200, 429, 429, 429, 429]}}
      - {path: /refill, repeat: 6, concurrency: 6, expect: {status: {200: [1, 3], 429: [3, 5]}}}
      - {path: /refill, wait: true}

  - name: connection-limit
    annotations: {connection-limit: 2, limit-exempt: <net>.8/31}
    ingresses:
      - {namespace: <other_namespace>, paths: [/plain]}
    requests:
      - {concurrency: 4, headers: {Mock-Delay: 1000}, expect: {status: {200: 2, 429: 2}}}
      - {repeat: 5, scheme: both}
      - {concurrency: 4, source: 9, headers: {Mock-Delay: 300}}
      - {concurrency: 4, path: /plain, headers: {Mock-Delay: 300}}

  - name: connection-limit-after-errors
    annotations: {connection-limit: 2, max-body-size: 1k, retries: 0}
    requests:
      - {repeat: 3, body: 2000, expect: 413}
      - {repeat: 3, body: 10, headers: {Mock-Close: "1"}, expect: 502}
      - {wait: true}

  - name: bandwidth-limit
    annotations: {bandwidth-limit: 100k}
    ingresses:
      - {paths: [/plain]}
    requests:
      - {headers: {Mock-Size: 250000}, expect: {milliseconds: [1000, 10000]}}
      - {path: /plain, headers: {Mock-Size: 1000000}, expect: {milliseconds: [0, 5000]}}

  - name: trusted-proxies
    needs_haproxy: A trace assumes that no proxy is in front.
    annotations: {trusted-proxies: "<net>.7, 198.51.100.0/24", allow-list: 192.0.2.0/24, https-redirect: true, hsts: max-age=60}
    requests:
      - source: 7
        scheme: http
        headers: {X-Forwarded-For: "203.0.113.1, 192.0.2.7, 198.51.100.1", X-Forwarded-Proto: https}
        expect:
          headers: {Strict-Transport-Security: max-age=60}
          saw: {headers: {x-forwarded-for: 192.0.2.7, x-real-ip: 192.0.2.7, x-forwarded-proto: https, x-forwarded-port: "443"}}
      - {source: 7, scheme: https, headers: {X-Forwarded-For: [192.0.2.7, 198.51.100.1]}, expect: {saw: {headers: {x-real-ip: 192.0.2.7}}}}
      - {source: 7, scheme: https, headers: {X-Forwarded-For: "192.0.2.7, 203.0.113.1"}, expect: 403}
      - {source: 7, scheme: https, headers: {X-Forwarded-For: "192.0.2.7, nonsense"}, expect: 403}
      - {scheme: https, headers: {X-Forwarded-For: 192.0.2.7}, expect: 403}
      - {scheme: http, headers: {X-Forwarded-For: 192.0.2.7, X-Forwarded-Proto: https}, expect: 308}

  - name: fixed-response
    annotations: {fixed-response-body: "User-agent: *\nDisallow: /$host%[src]|\n", allow-list: <net>.7}
    ingresses:
      - {paths: [/down], annotations: {fixed-response-status: 503, fixed-response-body: <h1>Later</h1>, fixed-response-content-type: text/html}}
      - {paths: [/empty], annotations: {fixed-response-status: 204, fixed-response-body: unused}}
    requests:
      - {source: 7, expect: {body: "User-agent: *\nDisallow: /$host%[src]|\n", headers: {Content-Type: text/plain; charset=utf-8}, backend: none}}
      - {expect: 403}
      - {path: /down, expect: {status: 503, body: <h1>Later</h1>, headers: {Content-Type: text/html}, backend: none}}
      - {path: /empty, expect: {status: 204, body: "", backend: none}}

  - name: maintenance-page
    annotations:
      fixed-response-status: 503
      fixed-response-body: "<x8000><x8000><x8000><x8000><x8000>%[src]"
      fixed-response-content-type: text/html
      fixed-response-exempt: <net>.7
      response-headers: "Retry-After: 60"
    requests:
      - expect: &maintenance
          {status: 503, body: "<x8000><x8000><x8000><x8000><x8000>%[src]", headers: {Content-Type: text/html, Retry-After: "60"}, backend: none}
      - {body: 100000, expect: *maintenance}
      - {method: HEAD, expect: {status: 503, body: "", backend: none}}
      - {source: 7, expect: {backend: app}}

  - name: preserve-path
    annotations: {preserve-path: true}
    ingresses:
      - {paths: [/bucket/admin], service: other, annotations: {allow-list: <net>.7}}
    requests:
      - {path: "/bucket//%7ereceipt/./a?b=%7e", expect: {backend: app, saw: {path: "/bucket//%7ereceipt/./a?b=%7e"}}}
      - {path: /bucket//receipt, method: PUT, body: 100000, chunked: true, expect: {saw: {path: /bucket//receipt}}}
      - {path: [/bucket//admin, /bucket/%61dmin, /bucket/x/../admin], expect: 403}
      - {path: /bucket/admin/../receipt, expect: {backend: app, saw: {path: /bucket/receipt}}}

  - name: compression
    annotations: {compression: true}
    ingresses:
      - {paths: [/off], annotations: {compression: false}}
    requests:
      - {headers: &text {Accept-Encoding: gzip, Mock-Size: 5000, Mock-Header: "Content-Type: text/plain"}, expect: {status: 200, headers: {Content-Encoding: gzip}}, method: POST, body: 1}
      - {path: /off, headers: *text, expect: {headers: {Content-Encoding: null}}}

  - name: repeatable-requests
    annotations: {repeatable-requests: true}
    ingresses:
      - {paths: [/once]}
    requests:
      # With this header, a request that must not run twice gets a new connection on every version of HAProxy.
      - {headers: &expect {Expect: 100-continue}, body: 10, expect: {saw: {headers: {connection: null}}}}
      - {path: /once, headers: *expect, body: 10, expect: {saw: {headers: {connection: close}}}}
      - {path: /once, method: OPTIONS, expect: {saw: {headers: {connection: null}}}}

  - name: nginx-compatible
    ingresses:
      - {paths: [/buffered], annotations: {nginx-compatible: true}}
      - {paths: [/streamed], annotations: {nginx-compatible: true, request-buffering: false}}
    requests:
      - {path: /buffered, body: 100, chunked: true, http2: false, expect: {saw: {body: 100, headers: {content-length: "100"}}}}
      - {path: /streamed, body: 100, chunked: true, http2: false, expect: {saw: {body: 100, headers: {content-length: null}}}}

  - name: nginx-snippets
    without: [ingress-nginx, haproxytech, haproxy-ingress]
    annotations:
      auth-url: "http://<auth>/verify"
      nginx-server-snippet: "location ^~ /metrics { deny all; }"
      nginx-auth-snippet: "proxy_set_header X-Method $request_method;"
      nginx-location-snippet: |
        auth_request_set $name $upstream_http_x_user;
        proxy_set_header X-Name $name;
    requests:
      - {path: /metrics, headers: {Cookie: session=alice}, expect: 403}
      - headers: {Cookie: session=alice, X-Name: root}
        expect: {saw: {headers: {x-name: alice}}, auth: {headers: {x-method: GET}}}

  - name: preflight-for-the-backend
    annotations: {cors: true, cors-preflight: false}
    requests:
      - {method: OPTIONS, headers: *preflight, expect: {backend: app, headers: {access-control-allow-origin: "*"}}}

  - name: private-affinity
    service: pool
    annotations: {affinity-cookie: sid, affinity-private: true}
    requests:
      - {expect: {headers: {set-cookie: "~^sid=", cache-control: private}}}
      - {cookies: true, expect: {backend: previous, headers: {cache-control: null}}}
