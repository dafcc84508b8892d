# The values that `haptic migrate` prints for keys of ingress-nginx's ConfigMap, and their effect on requests.
prefix: nginx.ingress.kubernetes.io/
anchors:
  # add-headers, proxy-set-headers, hide-headers, hsts-max-age, use-gzip, server-snippet and the keys for backends
  site: &site
    compression: {enabled: true}
    connect_timeout: 1s
    default_annotations:
      haptic.rs/hsts: max-age=7200; includeSubDomains
      haptic.rs/response-headers: "X-Region: north, row 2!\nX-Site: $host\n"
      haptic.rs/request-headers: "X-Peer: $remote_addr\n"
      haptic.rs/remove-response-headers: X-Powered-By
      nginx.ingress.kubernetes.io/server-snippet: 'more_set_headers "X-Operator: 1";'
      nginx.ingress.kubernetes.io/proxy-next-upstream: timeout http_502
      nginx.ingress.kubernetes.io/proxy-next-upstream-tries: "2"
      nginx.ingress.kubernetes.io/proxy-cookie-path: /inner /outer
  # use-proxy-protocol with use-forwarded-headers, gzip-types, and hsts-include-subdomains turned off
  chain: &chain
    proxy_protocol_sources: &networks [<net>.9/32, 198.51.100.4/32]
    trusted_proxies: *networks
    nginx_defaults: {forwarded_host: true}
    compression: {enabled: true, types: [text/html, application/wasm]}
    default_annotations: {haptic.rs/hsts: max-age=7200}
  # --default-ssl-certificate, hsts-preload and whitelist-source-range
  office: &office
    default_certificate: {namespace: edge, name: default}
    default_annotations:
      haptic.rs/hsts: max-age=7200; preload
      nginx.ingress.kubernetes.io/whitelist-source-range: <net>.0/25
  balanced: &balanced {source: 9, proxy_protocol: {client: 192.0.2.7, port: 443}}
  gzip: &gzip {Accept-Encoding: gzip, Mock-Size: 4000}
  compressed: &compressed {headers: {content-encoding: gzip, vary: Accept-Encoding}}
  uncompressed: &uncompressed {headers: {content-encoding: null}}
cases:
  - name: no-compression-by-default
    requests: [{headers: {<<: *gzip, Mock-Header: "Content-Type: text/html"}, expect: *uncompressed}]

  - name: compression
    settings: *site
    requests:
      - {headers: {<<: *gzip, Mock-Header: "Content-Type: application/xml"}, expect: *compressed}
      - {headers: {<<: *gzip, Mock-Header: "Content-Type: image/png"}, expect: *uncompressed}
      - {headers: {Mock-Header: "Content-Type: application/xml"}, expect: *uncompressed}

  - name: compressed-types
    settings: *chain
    requests:
      - {headers: {<<: *gzip, Mock-Header: "Content-Type: application/wasm"}, expect: *compressed}
      - {headers: {<<: *gzip, Mock-Header: "Content-Type: text/html"}, expect: *compressed}
      - {headers: {<<: *gzip, Mock-Header: "Content-Type: application/xml"}, expect: *uncompressed}

  - name: global-headers
    settings: *site
    ingresses:
      - {}
      - {host: own.<host>, annotations: {server-snippet: 'more_set_headers "X-Team: 1";'}}
    requests:
      - headers: {X-Peer: forged, Mock-Header: ["X-Region: south", "X-Powered-By: PHP", "Set-Cookie: a=b; Path=/inner"]}
        expect:
          headers: {x-region: "north, row 2!", x-site: <host>, x-powered-by: null, x-operator: 1, x-team: null, set-cookie: a=b; Path=/outer}
          saw: {headers: {x-peer: <client>}}
      - {host: own.<host>, expect: {headers: {x-site: own.<host>, x-operator: 1, x-team: 1}}}

  - name: global-retries
    settings: *site
    service: pool
    requests:
      - {headers: {Mock-Status: 502}, expect: {status: 502, saw: {count: 2}}}
      - {headers: {Mock-Status: 500}, expect: {status: 500, saw: {count: 1}}}

  - name: global-connect-timeout
    settings: *site
    service: unresponsive
    once: true
    requests: [{http2: false, expect: {status: 503, milliseconds: [900, 4500]}}]

  - name: hsts-max-age
    settings: *site
    requests: [{scheme: https, expect: {headers: {strict-transport-security: max-age=7200; includeSubDomains}}}]

  - name: hsts-without-subdomains
    settings: *chain
    requests: [{scheme: https, expect: {headers: {strict-transport-security: max-age=7200}}}]

  - name: hsts-replaces-that-of-the-backend
    settings: *office
    requests:
      - {scheme: https, expect: &preload {headers: {strict-transport-security: max-age=7200; preload}}}
      - {scheme: https, headers: {Mock-Header: "Strict-Transport-Security: max-age=5"}, expect: *preload}

  - name: proxy-in-front-of-the-balancer
    settings: *chain
    requests:
      - {<<: *balanced, headers: &client {X-Forwarded-For: 203.0.113.5}, expect: {saw: {headers: {x-forwarded-for: 192.0.2.7}}}}
      - <<: *balanced
        proxy_protocol: {client: 198.51.100.4, port: 443}
        headers: *client
        expect: {saw: {headers: {x-forwarded-for: 203.0.113.5}}}

  - name: redirect-to-the-forwarded-host
    needs_haproxy: A trace assumes that no proxy is in front.
    settings: *chain
    tls: true
    requests:
      - source: 9
        scheme: http
        path: /a
        proxy_protocol: {client: 198.51.100.4, port: 80}
        headers: {X-Forwarded-Host: "shop.test:81"}
        expect: {status: 308, headers: {location: https://shop.test/a}}

  - name: port-of-https
    settings: *office
    ingresses: [{tls: true}, {paths: [/private], annotations: {auth-url: http://<auth>/, auth-signin: https://login.test/}}]
    requests:
      - {scheme: https, path: [/, /private], headers: {Cookie: session=alice}, expect: {saw: {headers: {x-forwarded-port: 443}}}}

  # The default backend affects the whole process, in which no other case has an unknown host.
  - name: default-certificate-and-allow-list
    settings: *office
    spec: {rules: [], defaultBackend: {service: {name: other, port: {name: http}}}}
    objects:
      - apiVersion: v1
        kind: Secret
        type: kubernetes.io/tls
        metadata: {name: default, namespace: edge}
        stringData: {tls.crt: <alice_crt>, tls.key: <alice_key>}
    requests:
      - {scheme: https, expect: {backend: other, headers: {mock-certificate: alice}}}
      - {scheme: both, source: 200, expect: 403}
