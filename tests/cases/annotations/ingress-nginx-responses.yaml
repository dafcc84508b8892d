# Edge values of the keys for CORS, rewrites, redirects, error pages and backends.
prefix: nginx.ingress.kubernetes.io/
anchors:
  no-cors: &no-cors {backend: app, headers: {access-control-allow-origin: null}}
  any-origin: &any-origin {backend: app, headers: {access-control-allow-origin: "*"}}
cases:
  - name: cors-for-every-origin
    ingresses:
      - {paths: [/], annotations: {enable-cors: true}}
      - {paths: [/star], annotations: {enable-cors: true, cors-allow-origin: "*"}}
      - {paths: [/mixed], annotations: {enable-cors: true, cors-allow-origin: "*, shop.test"}}
      - {paths: [/blank], annotations: {enable-cors: true, cors-allow-origin: "  "}}
    requests:
      - {path: &open [/, /star, /mixed, /blank], expect: *any-origin}
      - {path: *open, headers: {Origin: https://shop.test}, expect: *any-origin}
      - {path: /blank, headers: {Origin: shop.test}, expect: *any-origin}

  - name: cors-origin-list
    annotations:
      enable-cors: true
      cors-allow-origin: "https://shop.test:8444, ,http://blog.test,http://*.wild.test:3000,https://*.wild.test, capacitor://app, ionic://app:8100,"
    requests:
      - {headers: {Origin: "https://shop.test:8444"}, expect: {headers: {access-control-allow-origin: "https://shop.test:8444"}}}
      - {headers: {Origin: http://blog.test}, expect: {headers: {access-control-allow-origin: http://blog.test}}}
      - {headers: {Origin: "http://a.wild.test:3000"}, expect: {headers: {access-control-allow-origin: "http://a.wild.test:3000"}}}
      - {headers: {Origin: https://a-b.wild.test}, expect: {headers: {access-control-allow-origin: https://a-b.wild.test}}}
      - {headers: {Origin: capacitor://app}, expect: {headers: {access-control-allow-origin: capacitor://app}}}
      - {headers: {Origin: "ionic://app:8100"}, expect: {headers: {access-control-allow-origin: "ionic://app:8100"}}}
      - {headers: {Origin: https://shop.test}, expect: *no-cors}
      - {headers: {Origin: "http://blog.test:3000"}, expect: *no-cors}
      - {headers: {Origin: http://a.wild.test}, expect: *no-cors}
      - {headers: {Origin: "http://wild.test:3000"}, expect: *no-cors}
      - {headers: {Origin: https://stranger.test}, expect: *no-cors}

  - name: cors-headers-without-a-preflight
    annotations: {enable-cors: true, cors-allow-methods: "PUT, GET", cors-allow-headers: "X-One, X-Two", cors-expose-headers: "X-Page, X-Total", cors-max-age: 45}
    requests:
      - expect:
          headers:
            access-control-allow-methods: PUT, GET
            access-control-allow-headers: X-One, X-Two
            access-control-expose-headers: X-Page, X-Total
            access-control-max-age: 45

  - name: rewrite-beside-plain-paths
    paths: [/.well-known/acme-challenge, /cart, /shop/item/new]
    service: other
    ingresses:
      - {paths: [/], annotations: {rewrite-target: /index, x-forwarded-prefix: ""}}
      - {paths: [/cart.+, "/shop/item/[a-z]{3}"], annotations: {use-regex: true, rewrite-target: /matched}}
    nginx: |
      location ~* "^/.well-known/acme-challenge" { proxy_pass http://other; }
      location ~* "^/shop/item/[a-z]{3}" { rewrite "(?i)/shop/item/[a-z]{3}" /matched break; proxy_pass http://app; }
      location ~* "^/shop/item/new" { proxy_pass http://other; }
      location ~* "^/cart.+" { rewrite "(?i)/cart.+" /matched break; proxy_pass http://app; }
      location ~* "^/cart" { proxy_pass http://other; }
      location ~* "^/" { rewrite "(?i)/" /index break; proxy_pass http://app; }
    requests:
      - {path: [/.well-known/acme-challenge, /cart], expect: {backend: other}}
      - {path: [/cart/a, /shop/item/new], expect: {backend: app, saw: {path: /matched}}}
      - {path: /a, expect: {saw: {path: /index, headers: {x-forwarded-prefix: null}}}}

  - name: proxy-redirect-keywords
    ingresses:
      - {paths: [/off], annotations: {proxy-redirect-from: "off", proxy-redirect-to: outer.test}}
      - {paths: [/default], annotations: {proxy-redirect-from: default, proxy-redirect-to: outer.test}}
      - {paths: [/bare], annotations: {proxy-redirect-from: inner.test, proxy-redirect-to: outer.test}}
    nginx: |
      location /off { proxy_pass http://app; proxy_redirect off; }
      location /default { proxy_pass http://app; proxy_redirect default; }
      location /bare { proxy_pass http://app; proxy_redirect inner.test outer.test; }
    requests:
      - {path: &all [/off, /default, /bare], headers: {Mock-Status: 302, Mock-Header: "Location: http://inner.test/a"}, expect: 302}
      - {path: *all, headers: {Mock-Status: 302, Mock-Header: "Location: default.html"}, expect: 302}
      - {path: *all, headers: {Mock-Status: 302, Mock-Header: "Location: offer.html"}, expect: 302}
      - {path: /bare, headers: {Mock-Status: 302, Mock-Header: "Location: inner.test/a"}, expect: {status: 302, headers: {location: outer.test/a}}}

  - name: permanent-redirect-with-302
    annotations: {permanent-redirect: http://new.test, permanent-redirect-code: 302}
    requests: [{expect: {status: 302, headers: {location: http://new.test}}}]

  - name: www-with-tls
    annotations: {from-to-www-redirect: true, configuration-snippet: 'more_set_headers "X-Asked: $http_host";'}
    host: shop.<host>
    spec: {tls: [{hosts: [shop.<host>, www.shop.<host>], secretName: wildcard-tls}]}
    requests:
      - {host: www.shop.<host>, path: /a, scheme: https, expect: {status: 308, headers: {location: https://shop.<host>/a}}}
      - {host: shop.<host>, scheme: https, expect: {backend: app, headers: {x-asked: shop.<host>}}}

  - name: error-page-headers
    annotations: {default-backend: errors, custom-http-errors: 410, disable-proxy-intercept-errors: false}
    requests:
      - headers: {Mock-Status: 410, X-Request-ID: order-7}
        expect:
          body: errors
          saw: {headers: {x-code: 410, x-namespace: <namespace>, x-ingress-name: ingress-1, x-service-name: app, x-request-id: order-7}}

  - name: default-backend-without-the-service
    annotations: {default-backend: errors}
    service: missing
    requests:
      - path: /a/b
        headers: {X-Request-ID: order-7}
        expect: {body: errors, saw: {path: /a/b, headers: {x-code: 503, x-ingress-name: ingress-1, x-service-name: missing, x-request-id: order-7}}}

  - name: buffer-sizes
    ingresses:
      - {paths: [/bytes], annotations: {client-body-buffer-size: 500}}
      - {paths: [/lower], annotations: {client-body-buffer-size: 2k}}
      - {paths: [/upper], annotations: {client-body-buffer-size: 2K}}
      - {paths: [/large], annotations: {client-body-buffer-size: 2M}}
      - {paths: [/bad], annotations: {client-body-buffer-size: 2b}}
    requests: [{path: [/bytes, /lower, /upper, /large, /bad], body: 5000, expect: {saw: {body: 5000}}}]

  - name: grpc
    service: h2c
    annotations: {backend-protocol: GRPC, proxy-connect-timeout: 1, proxy-send-timeout: 1, proxy-read-timeout: 1}
    ingresses:
      - paths: [/checked]
        service: h2c
        annotations: {backend-protocol: GRPC, auth-url: http://<auth>/, auth-response-headers: Authorization}
    requests:
      - <<: &call {scheme: both, http2: true, body: 5}
        headers: {Content-Type: application/grpc}
        expect: {saw: {headers: {mock-version: "2.0", content-type: application/grpc, host: <host>}}}
      - {<<: *call, headers: {Content-Type: application/grpc, Mock-Delay: 9000}, expect: {status: 504, milliseconds: [900, 5000]}}
      - <<: *call
        path: /checked
        headers: {Content-Type: application/grpc, Cookie: session=alice, Authorization: Bearer outer, Auth-Mock-Header: "Authorization: Bearer inner"}
        expect: {saw: {headers: {authorization: Bearer inner}}}

  - name: grpc-to-an-external-name
    annotations: {backend-protocol: GRPC}
    reload: true
    spec: {rules: [{host: <host>, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: external, port: {number: 9080}}}}]}}]}
    objects:
      - {apiVersion: v1, kind: Service, metadata: {name: external}, spec: {type: ExternalName, externalName: <net>.52, ports: [{name: grpc, port: 9080}]}}
    requests: [{<<: *call, wait: true, expect: {saw: {headers: {mock-version: "2.0", host: <host>}}}}]

  - name: mirror-with-a-slash-before-the-uri
    annotations: {mirror-target: http://<mirror>/$request_uri}
    requests: [{path: /a?b=c, expect: {backend: app, mirror: {path: //a?b=c}}}]
