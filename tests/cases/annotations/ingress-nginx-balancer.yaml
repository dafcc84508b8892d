# Behind a load balancer. The one at <net>.8 sends forwarding headers, and the one at <net>.9 the PROXY protocol.
# The nginx blocks spell out the values that ingress-nginx computes in Lua.
prefix: nginx.ingress.kubernetes.io/
defaults:
  settings: {trusted_proxies: [<net>.8/32], proxy_protocol_sources: [<net>.9/32], nginx_defaults: {forwarded_host: true}}
anchors:
  port-443: &port-443 {source: 9, scheme: http, proxy_protocol: {client: 192.0.2.7, port: 443}}
  port-80: &port-80 {source: 9, scheme: http, proxy_protocol: {client: 192.0.2.7, port: 80}}
  forwarded: &forwarded {X-Forwarded-For: 192.0.2.7, X-Forwarded-Proto: https, X-Forwarded-Host: shop.test, X-Forwarded-Port: 4443}
  original: &original {X-Forwarded-Method: PUT, X-Forwarded-Uri: /original, X-Forwarded-Prefix: /prefix}
cases:
  - name: proxy-protocol
    annotations: {force-ssl-redirect: true}
    nginx: |
      set_real_ip_from <net>.9;
      real_ip_header proxy_protocol;
      location / {
        if ($proxy_protocol_server_port != 443) { return 308 https://$host$request_uri; }
        proxy_set_header X-Forwarded-For $remote_addr;
        proxy_set_header X-Forwarded-Port $proxy_protocol_server_port;
        proxy_set_header X-Forwarded-Proto https;
        proxy_set_header X-Scheme https;
        proxy_pass http://app;
      }
    compare: {response: [strict-transport-security], backend: [x-forwarded-for, x-forwarded-port, x-forwarded-proto, x-scheme]}
    requests:
      - <<: *port-443
        expect:
          headers: {strict-transport-security: null}
          saw: {headers: {x-forwarded-for: 192.0.2.7, x-forwarded-proto: https, x-forwarded-port: 443}}
      - {<<: *port-80, path: /a, expect: {status: 308, headers: {location: https://<host>/a}}}
      - {<<: *port-80, path: /a, headers: *forwarded, expect: 308}

  - name: proxy-protocol-guards
    annotations: {allowlist-source-range: 192.0.2.7}
    requests:
      - {<<: *port-443, scheme: https, expect: {headers: {strict-transport-security: ~max-age}}}
      - {<<: *port-80, headers: *forwarded, expect: {saw: {headers: {host: <host>, x-forwarded-host: <host>, x-forwarded-proto: http}}}}
      - {<<: *port-443, proxy_protocol: {client: 192.0.2.8, port: 443}, expect: 403}
      # Only the listed balancer may send the header.
      - {<<: *port-443, source: 100, http2: false, expect: {status: {0: [0, 1], 400: [0, 1]}, backend: none}}

  - name: forwarded-headers
    needs_haproxy: A trace assumes that no proxy is in front.
    annotations: {force-ssl-redirect: true}
    nginx: |
      set_real_ip_from <net>.8;
      real_ip_header X-Forwarded-For;
      location / {
        if ($http_x_forwarded_proto != https) { return 308 https://$http_x_forwarded_host$request_uri; }
        set $first_host $http_host;
        if ($http_x_forwarded_host ~ "^([^,]+)") { set $first_host $1; }
        proxy_set_header Host $first_host;
        proxy_set_header X-Forwarded-Host $first_host;
        proxy_set_header X-Forwarded-For $remote_addr;
        proxy_set_header X-Forwarded-Port $http_x_forwarded_port;
        proxy_set_header X-Forwarded-Proto $http_x_forwarded_proto;
        proxy_set_header X-Scheme $http_x_forwarded_proto;
        proxy_set_header X-Original-Forwarded-For $http_x_forwarded_for;
        proxy_pass http://app;
      }
    compare:
      response: [strict-transport-security]
      backend: [host, x-forwarded-host, x-forwarded-port, x-forwarded-proto, x-scheme, x-original-forwarded-for, x-forwarded-method,
        x-forwarded-uri, x-forwarded-prefix]
    requests:
      - source: 8
        scheme: http
        headers: {<<: [*forwarded, *original]}
        expect:
          headers: {strict-transport-security: null}
          saw: {headers: {host: shop.test, x-forwarded-host: shop.test, x-forwarded-port: 4443, x-forwarded-for: ~^192\.0\.2\.7, x-forwarded-uri: /original}}
      - {source: 8, scheme: http, headers: {<<: *forwarded, X-Forwarded-Host: "shop.test,cdn.test"}, expect: {saw: {headers: {host: shop.test}}}}
      - {source: 8, scheme: http, headers: {X-Forwarded-Proto: https, X-Forwarded-Port: 443}, expect: {saw: {headers: {host: <host>}}}}
      - {source: 8, scheme: http, path: /a, headers: {X-Forwarded-Proto: http, X-Forwarded-Host: shop.test}, expect: 308}

  - name: untrusted-client
    ingresses: [{}, {paths: [/forced], annotations: {force-ssl-redirect: true}}]
    requests:
      - scheme: http
        headers: {<<: [*forwarded, *original]}
        expect:
          saw:
            headers:
              {host: <host>, x-forwarded-host: <host>, x-forwarded-port: "!~4443", x-forwarded-proto: http, x-scheme: http, x-forwarded-for: <client>,
                x-forwarded-method: null, x-forwarded-uri: null, x-forwarded-prefix: null}
      # These mark haptic's own subrequests.
      - headers: {<<: *original, X-Haptic-Depth: 1, X-Sent-From: nginx-ingress-controller}
        expect: {saw: {headers: {x-forwarded-method: null, x-forwarded-uri: null}}}
      - {scheme: http, path: /forced, headers: *forwarded, expect: {status: 308, headers: {location: https://<host>/forced}}}

  - name: forwarded-host-selects-no-route
    annotations: {allowlist-source-range: <net>.7}
    ingresses:
      - {host: open.<host>, service: other}
      - {host: fixed.<host>, annotations: {upstream-vhost: inner.test}}
      - {host: native.<host>, annotations: {haproxy.org/timeout-server: 30s}}
    requests:
      - {source: 8, headers: {X-Forwarded-Host: open.<host>}, expect: 403}
      - {source: 8, host: open.<host>, headers: {X-Forwarded-Host: <host>}, expect: {backend: other}}
      - {source: 8, host: open.<host>, headers: {X-Forwarded-Host: <host>}, body: 100000, chunked: true, expect: {backend: other}}
      - {source: 8, host: fixed.<host>, headers: *forwarded, expect: {saw: {headers: {host: inner.test, x-forwarded-host: shop.test}}}}
      - {source: 8, host: native.<host>, headers: *forwarded, expect: {saw: {headers: {host: native.<host>}}}}

  - name: hsts-needs-tls
    requests:
      - {source: 8, scheme: http, headers: *forwarded, expect: {headers: {strict-transport-security: null}}}
      - {source: 8, scheme: https, headers: *forwarded, expect: {headers: {strict-transport-security: max-age=31536000; includeSubDomains}}}

  - name: identity-of-a-trusted-proxy
    needs_haproxy: A trace assumes that no proxy is in front.
    settings: {trusted_proxies: [<net>.8/32], trusted_proxy_headers: [X-Forwarded-User, X-Forwarded-Access-Token]}
    requests:
      - source: 8
        headers: &identity {X-Forwarded-User: "Doe, Alice", X-Forwarded-Access-Token: token, X-Forwarded-Email: a@example.test}
        expect: {saw: {headers: {x-forwarded-user: "Doe, Alice", x-forwarded-access-token: token, x-forwarded-email: null}}}
      - {source: 8, expect: {saw: {headers: {x-forwarded-user: null}}}}
      - {headers: *identity, expect: {saw: {headers: {x-forwarded-user: null, x-forwarded-access-token: null}}}}

  - name: snippets-read-the-client
    annotations:
      configuration-snippet: |
        if ($http_x_forwarded_proto != "https") { return 301 https://$host$request_uri; }
        proxy_set_header X-Read "$http_x_forwarded_for|$http_x_forwarded_host|$http_x_forwarded_port";
    nginx: |
      location / {
        if ($http_x_forwarded_proto != "https") { return 301 https://$host$request_uri; }
        proxy_set_header X-Read "$http_x_forwarded_for|$http_x_forwarded_host|$http_x_forwarded_port";
        proxy_pass http://app;
      }
    compare: {backend: [x-read]}
    requests:
      - {scheme: both, headers: *forwarded, expect: {saw: {headers: {x-read: 192.0.2.7|shop.test|4443}}}}
      - {scheme: both, headers: {X-Forwarded-Proto: https}, expect: {saw: {headers: {x-read: "||"}}}}
      - {scheme: both, expect: 301}

  - name: auth-service-behind-haptic
    annotations:
      auth-url: http://sso.<host>:8080/check
      auth-snippet: |
        proxy_set_header X-Forwarded-Method $request_method;
        proxy_set_header X-Forwarded-Uri $request_uri;
    ingresses:
      - {host: sso.<host>, service: login}
      - {host: plain.<host>, annotations: {auth-url: "http://sso.<host>:8080/check"}}
    requests:
      - method: DELETE
        path: /a?b=c
        headers: {<<: *original, Cookie: session=alice}
        expect: {backend: app, auth: {path: /check, headers: {x-forwarded-method: DELETE, x-forwarded-uri: /a?b=c, x-forwarded-prefix: null}}}
      - host: plain.<host>
        headers: {<<: *original, Cookie: session=alice}
        expect: {auth: {headers: {x-forwarded-method: "!~PUT", x-forwarded-uri: "!~original"}}}

  - name: global-hsts-needs-tls
    settings: {trusted_proxies: [<net>.8], default_annotations: {haptic.rs/hsts: max-age=60}}
    ingresses: [{}, {paths: [/own], annotations: {haptic.rs/hsts: max-age=90}}]
    requests:
      - {source: 8, scheme: http, headers: *forwarded, expect: {headers: {strict-transport-security: null}}}
      - {source: 8, scheme: https, headers: *forwarded, expect: {headers: {strict-transport-security: max-age=60}}}
      - {source: 8, scheme: http, path: /own, headers: *forwarded, expect: {headers: {strict-transport-security: max-age=90}}}
