# The defaults of nginx itself: paths, bodies and headers. The guards must hold although the backend gets more as it was sent.
prefix: nginx.ingress.kubernetes.io/
anchors:
  listed: &listed {allowlist-source-range: <net>.7}
  rejected: &rejected {status: 400, backend: none}
  stopped: &stopped {status: {400: [0, 1], 403: [0, 1]}, backend: none}
  either: &either {200: [0, 1], 400: [0, 1], 403: [0, 1]}
  raw: &raw {raw_urls: true}
cases:
  - name: original-path
    nginx: location / { proxy_pass http://app; }
    requests:
      - {path: /img/https://cdn.test/a.png, scheme: both, expect: {saw: {path: /img/https://cdn.test/a.png}}}
      - {path: /bucket/a//b%7E?c=%7e//, expect: {saw: {path: /bucket/a//b%7E?c=%7e//}}}
      - {path: [//a, /a/./b, /%61%2fb, /a%c3%a4, /a;b//c, "/a?", /a//], expect: 200}
      - path: [/a/../b, /a/%2e%2e/b]
        differs: An operator's own rules have tested only the normalised path.
        general: dot-segments
        expect: {saw: {path: /b}}
      - {path: /a//b, body: 100000, chunked: true, expect: {saw: {path: /a//b}}}

  - name: other-libraries-keep-their-defaults
    annotations: {haproxy.org/timeout-server: 30s}
    requests:
      - path: /a//b%7E
        headers: {Api_Key: 1, Mock-Header: "Server: Apache/2.4.1"}
        expect: {headers: {server: Apache/2.4.1}, saw: {path: /a/b~, headers: {api_key: 1, x-scheme: null}}}
      - {method: TRACE}

  - name: strict-syntax
    ingresses: [{paths: [/]}, {paths: [/auth], annotations: {auth-url: "http://<auth>/check$request_uri"}}]
    requests:
      - {path: /café, differs: HAProxy would have to accept invalid headers too., general: raw-urls, expect: *rejected}
      - {http2: false, method: POST, headers: {"Content-Length ": 40}, expect: *rejected}
      - {http2: false, method: POST, headers: {"Transfer-Encoding ": chunked}, expect: *rejected}
      - {http2: false, headers: {"If-Match ": a}, expect: *rejected}
      - {path: ["/a#b", "/a\x01", "/a\x7F"], expect: *rejected}
      - {head: [GET / RTSP/1.0, "Host: <host>"], expect: *rejected}
      - {head: ["CONNECT <host>:80 HTTP/1.1", "Host: <host>:80"], expect: *rejected}
      # HTTP/2 admits these bytes, so a hop and a subrequest must too.
      - {path: /café, http2: true, body: 100000, chunked: true, expect: {saw: {path: /café}}}
      - {path: /auth/é, http2: true, headers: {Cookie: session=alice}}

  - name: body-limit-of-an-unnormalised-path
    annotations: {proxy-body-size: 100k}
    requests: [{path: [/a//b, "/a//b?&body=9999999"], body: 200000, chunked: true, expect: 413}]

  - name: raw-utf-8
    settings: *raw
    nginx: location / { proxy_pass http://app; }
    requests:
      - {path: /search?q=café, expect: {saw: {path: /search?q=café}}}
      - {path: /café/日本, expect: {saw: {path: /café/日本}}}
      - {path: /café?q=é, http2: true, expect: {saw: {path: /café?q=é}}}

  - name: spellings-of-a-guarded-path
    settings: *raw
    annotations: *listed
    path_type: ImplementationSpecific
    paths: [/admin, /@me, "/v1/users:export", /café]
    ingresses: [{paths: [/]}]
    nginx: |
      location /admin { allow <net>.7; deny all; proxy_pass http://app; }
      location /@me { allow <net>.7; deny all; proxy_pass http://app; }
      location /v1/users:export { allow <net>.7; deny all; proxy_pass http://app; }
      location /café { allow <net>.7; deny all; proxy_pass http://app; }
      location / { proxy_pass http://app; }
    requests:
      - path: &spellings [//admin, /%61dmin, /%2Fadmin, /a/..%2Fadmin, /admin/é, /admin?é, /%40me, /v1//users%3Aexport, /café, /caf%C3%A9,
          /caf%c3%a9/a, //café]
        expect: 403
      - {path: [/./admin, /a/../admin, /a/%2E%2e/admin, /é/../admin], expect: 403}
      - {path: /a//../admin, expect: 403}
      - {path: [/café, /é/../admin], http2: true, expect: 403}
      - {path: *spellings, source: 7, expect: 200}
      - {path: /./admin, source: 7, expect: 200}
      - path: [/a/../admin, /a/%2E%2e/admin, /é/../admin, /a//../admin]
        source: 7
        differs: A backend may not resolve `..`, so it gets the resolved path.
        general: dot-segments
        expect: {saw: {path: /admin}}

  # nginx forwards these, but a backend that resolves no dot segments would serve the guarded path.
  - name: unresolved-reading-of-a-guarded-path
    settings: *raw
    annotations: *listed
    paths: [/admin]
    ingresses:
      - {paths: [/]}
      - {host: snippet.<host>, annotations: {server-snippet: "location /admin { deny all; }"}}
      - {host: regex.<host>, paths: ["/admin/.*"], annotations: {<<: *listed, use-regex: true}}
      - {host: regex.<host>}
    requests:
      - path: &leaving [/admin/../a, /admin/%2e%2e/a, /admin/a/../.., /%61dmin/../a, //admin/../a, /admin/..%2Fa, /admin/é/../../a]
        expect: &unreached {status: *either, saw: {count: [0, 1], path: "!~dmin"}}
      - {host: snippet.<host>, path: *leaving, expect: *unreached}
      - {host: regex.<host>, path: *leaving, expect: *unreached}
      - {path: ["/a/..;/admin", "/admin;a", /a/..%5Cadmin, '/a/..\admin', /a/../../admin], expect: *stopped}

  - name: malformed-targets
    settings: *raw
    annotations: *listed
    paths: [/admin]
    ingresses: [{paths: [/]}, {host: open.<host>}]
    requests:
      - {path: ["/admin#a", "/admin#/../a", "/admin/#"], expect: *stopped}
      - {path: ["/a#b", "/a#/../admin", "/a?b#c"], expect: {status: *either, saw: {count: [0, 1], path: "!~#|admin"}}}
      - {path: ["/admin\0", "/a\0/../admin", "/a\x01", "/a\x7F", "/ad\tmin", "/a\rb", "/a?\x0B", "/a /admin", admin], expect: *rejected}
      - {head: [GET http://<host>/admin HTTP/1.1, "Host: open.<host>"], expect: *stopped}
      - {head: [GET http://open.<host>@<host>/admin HTTP/1.1, "Host: <host>"], expect: *stopped}
      - head: [GET http://open.<host>/admin HTTP/1.1, "Host: <host>"]
        expect: &open-host {status: *either, saw: {count: [0, 1], headers: {host: open.<host>}}}
      - {head: [GET /admin HTTP/1.1, "Host: open.<host>", "Host: <host>"], expect: *open-host}
      - {head: [GET http://<host>/a HTTP/1.1, "Host: <host>"], expect: {saw: {path: ~/a$}}}

  - name: malformed-versions
    settings: *raw
    requests:
      - {head: [GET / HTTP/1.x, "Host: <host>"], expect: *rejected}
      - {head: [GET / HTTP/11, "Host: <host>"], expect: *rejected}
      - {head: [GET / HTTP/1.1.1, "Host: <host>"], expect: *rejected}
      - {head: [GET / RTSP/1.0, "Host: <host>"], expect: *rejected}
      - {head: [GET /, "Host: <host>"], expect: {status: {400: [0, 1], 404: [0, 1]}, backend: none}}
      - {head: [GET / HTTP/1.0, "Host: <host>"]}

  # `raw_urls` relaxes the parser for the routes of every library.
  - name: malformed-headers
    settings: *raw
    ingresses: [{paths: [/]}, {paths: [/foreign], annotations: {haproxy.org/timeout-server: 30s}}]
    requests:
      - {<<: &both {path: [/, /foreign], http2: false}, headers: {X Name: 1}, expect: {status: *either, saw: {count: [0, 1], headers: {x name: null}}}}
      - {<<: *both, headers: {X(Name): 1, X-é: 1}, expect: {status: *either, saw: {count: [0, 1], headers: {x(name): null, x-é: null}}}}
      - <<: *both
        headers: {"X-Real-IP ": 192.0.2.1, "Transfer-Encoding ": chunked, "Content-Length\t": 5}
        expect: {status: *either, saw: {count: [0, 1], headers: {"x-real-ip ": null, "transfer-encoding ": null, "content-length\t": null}}}
      - {<<: *both, headers: {X-Value: "a\0b"}, expect: {status: *either, saw: {count: [0, 1], headers: {x-value: "!~\\x00"}}}}
      - {<<: *both, headers: {X-Value: "a\rX-Real-IP: 192.0.2.1"}, expect: {status: *either, saw: {count: [0, 1], headers: {x-value: "!~\\r"}}}}
      - {<<: *both, headers: {Content-Length: [0, 5]}, expect: *rejected}
      - {<<: *both, headers: {Content-Length: ""}, expect: *rejected}
      - {<<: *both, headers: {Transfer-Encoding: "chunked, identity"}, expect: *rejected}
      - {path: ["/foreign#a", "/foreign/\x01"], expect: {status: *either, saw: {count: [0, 1], path: "!~#|\\x01"}}}

  - name: request-buffering
    ingresses:
      - {paths: [/]}
      - {paths: [/on], annotations: {proxy-request-buffering: "on"}}
      - {paths: [/unlimited], annotations: {proxy-body-size: 0}}
    nginx: location / { proxy_pass http://app; }
    compare: {backend: [content-length, transfer-encoding]}
    requests:
      - {path: [/, /on, /unlimited], body: 5, chunked: true, expect: {saw: {body: 5, headers: {content-length: 5, transfer-encoding: null}}}}
      - {body: 20000, chunked: true, expect: {saw: {body: 20000, headers: {content-length: 20000}}}}
      - body: 200000
        chunked: true
        differs: A body that exceeds one buffer is streamed.
        general: large-chunked-body
        expect: {saw: {body: 200000, headers: {content-length: null}}}

  - name: empty-chunked-body
    ingresses:
      - {paths: [/]}
      - {paths: [/listed], annotations: {whitelist-source-range: 127.0.0.0/8}}
      - {paths: [/hashed], annotations: {upstream-hash-by: $request_uri}}
    nginx: location / { proxy_pass http://app; }
    compare: {backend: [content-length, transfer-encoding]}
    requests:
      - {path: [/, /listed, /hashed], http2: false, body: 0, chunked: true, expect: {saw: {headers: {content-length: 0, transfer-encoding: null}}}}

  - name: no-request-buffering
    annotations: {proxy-request-buffering: "off"}
    requests: [{body: 20000, chunked: true, expect: {saw: {body: 20000, headers: {content-length: null, transfer-encoding: chunked}}}}]

  - name: many-headers
    nginx: location / { proxy_pass http://app; }
    compare: {response: [set-cookie], backend: [x-tag]}
    requests:
      - {headers: {X-Tag: a}, header_copies: 110, expect: {saw: {headers: {x-tag: "~^(a, ){109}a$"}}}}
      - {headers: {X-Tag: a}, header_copies: 480, expect: 200}
      - {headers: {Mock-Header: "Set-Cookie: a=1"}, header_copies: 110, expect: {headers: {set-cookie: "~^(a=1, ){109}a=1$"}}}

  - name: underscores
    ingresses: [{}, {host: kept.<host>, annotations: {server-snippet: underscores_in_headers on;}}]
    nginx: location / { proxy_pass http://app; }
    nginx_servers: {kept.<host>: "underscores_in_headers on; location / { proxy_pass http://app; }"}
    compare: {backend: [remote_user, _a, x-b_c, x-value]}
    requests:
      - headers: &underscores {Remote_User: [root, admin], _A: 1, X-B_C: 1, X-Value: a_b}
        expect: {saw: {headers: {remote_user: null, _a: null, x-b_c: null, x-value: a_b}}}
      - {host: kept.<host>, headers: *underscores, expect: {saw: {headers: {remote_user: "root, admin"}}}}

  - name: own-underscores
    annotations: {configuration-snippet: proxy_set_header Remote_User guest;}
    nginx: location / { proxy_set_header Remote_User guest; proxy_pass http://app; }
    compare: {backend: [remote_user]}
    requests: [{headers: {Remote_User: root}, expect: {saw: {headers: {remote_user: guest}}}}]

  - name: server-header-and-trace
    needs_haproxy: A rule of the frontend rejects TRACE.
    nginx: more_clear_headers Server; location / { proxy_pass http://app; }
    compare: {response: [server]}
    requests:
      - {headers: {Mock-Header: "Server: Apache/2.4.1"}, expect: {headers: {server: null}}}
      - {method: TRACE, expect: {status: 405, backend: none}}

  - name: application-server
    settings: *raw
    service: gunicorn
    ingresses: [{paths: [/admin], service: gunicorn, annotations: *listed}]
    nginx: |
      location /admin { allow <net>.7; deny all; proxy_pass http://gunicorn; }
      location / { proxy_pass http://gunicorn; }
    requests:
      - {body: 5, chunked: true, expect: {body: [~CONTENT_LENGTH=5\n, ~BODY_BYTES=5\n]}}
      - {body: 20000, chunked: true, expect: {body: ~BODY_BYTES=20000\n}}
      - {body: 200000, expect: {body: ~BODY_BYTES=200000\n}}
      - {headers: {Remote_User: root}, expect: {body: ~HTTP_REMOTE_USER=\n}}
      - {headers: {Remote-User: alice, Remote_User: root}, expect: {body: ~HTTP_REMOTE_USER=alice\n}}
      - {path: /img/http://cdn.test/a%7E, scheme: both, expect: {body: ["~RAW_URI=/img/http://cdn.test/a%7E\\n", "~PATH_INFO=/img/http://cdn.test/a~\\n"]}}
      - {path: /search?q=café, expect: {body: ~QUERY_STRING=q=café\n}}
      - {path: /café, expect: {body: ~RAW_URI=/café\n}}
      - {path: [/%61dmin, //admin, /é/../admin], expect: 403}

  - name: header-case
    nginx: location / { proxy_pass http://app; }
    compare: {response: [name/x-request-key], backend: [name/soapaction]}
    requests:
      - http2: false
        headers: {SOAPAction: order, Mock-Header: "X-Request-Key: 1"}
        differs: Header names are in lower case unless the setting `header_case` has them.
        general: header-case
        expect: {headers: {name/x-request-key: x-request-key}, saw: {headers: {name/soapaction: soapaction}}}

  - name: forwarded-headers-of-a-client
    nginx: location / { proxy_pass http://app; }
    compare: {backend: [x-forwarded-uri]}
    requests:
      - headers: {X-Forwarded-Uri: /forged}
        differs: Only trusted proxies may send forwarding headers.
        general: forwarded-headers
        expect: {saw: {headers: {x-forwarded-uri: null}}}

  - name: refused-connection
    service: dead
    annotations: {proxy-next-upstream-tries: 1}
    nginx: location / { proxy_pass http://<dead>; }
    requests: [{http2: false, differs: HAProxy responds with 503., general: connect-error-status, expect: 503}]
