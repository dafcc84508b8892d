# The keys that haptic reports and does not implement.
prefix: haproxy-ingress.github.io/
cases:
  - name: no-effect
    annotations:
      tcp-service-proxy-protocol: true
      tcp-service-log-format: default
      config-tcp-service: timeout client 1m
      forwardfor: ignore
      auth-external-placement: frontend
      auth-tls-strict: false
      ssl-fingerprint-lower: true
      waf-mode: detect
      ssl-always-add-https: true
      ssl-always-follow-redirect: true
      use-resolver: cluster
      initial-weight: 0
      dynamic-scaling: false
      slots-min-free: 4
      backend-server-slots-increment: 4
      backend-server-naming: pod
      assign-backend-server-id: true
      var-namespace: true
      session-cookie-dynamic: false
      session-cookie-value-strategy: pod-uid
      timeout-http-request: 1ms
      timeout-keep-alive: 1ms
      timeout-client: 1ms
      timeout-server-fin: 1ms
    findings: [IgnoredAnnotation forwardfor, IgnoredAnnotation timeout-keep-alive]
    forbidden_findings: [UnsupportedAnnotation]
    requests:
      - {headers: {Mock-Delay: 100, X-Forwarded-For: 192.0.2.1}, expect: {saw: {headers: {X-Forwarded-For: <client>}}}}
  - name: unsupported
    annotations:
      server-alias-regex: "^alias"
      ssl-passthrough-http-port: 80
      redirect-from-regex: "^old"
      auth-headers-request: Cookie
      auth-headers-fail: Location
      ssl-fingerprint-sha2-bits: 256
      cert-signer: acme
      acme-preferred-chain: Root
      ssl-ciphers: ECDHE+AESGCM
      ssl-cipher-suites: TLS_AES_256_GCM_SHA384
      ssl-options-host: force-tlsv13
      tls-alpn: http/1.1
      fcgi-app: php
      ssl-ciphers-backend: ECDHE+AESGCM
      ssl-cipher-suites-backend: TLS_AES_256_GCM_SHA384
      ssl-options-backend: force-tlsv13
      source-address-intf: eth1
      blue-green-balance: group=blue=1
      blue-green-deploy: group=blue=1
      blue-green-mode: pod
      blue-green-cookie: "group:group"
      blue-green-header: "X-Group:group"
      peers-table: stick-table type ip size 1k
      session-cookie-strategy: prefix
      session-cookie-preserve: true
      session-cookie-shared: true
      session-cookie-keywords: nocache
      health-check-addr: <net>.3
      agent-check-port: 9
      agent-check-addr: <net>.3
      agent-check-interval: 1s
      agent-check-send: hello
      http-response-400: &page "content-type: text/plain\n\nsorry"
      http-response-401: *page
      http-response-403: *page
      http-response-404: *page
      http-response-405: *page
      http-response-407: *page
      http-response-408: *page
      http-response-410: *page
      http-response-413: *page
      http-response-421: *page
      http-response-425: *page
      http-response-429: *page
      http-response-495: *page
      http-response-496: *page
      http-response-500: *page
      http-response-501: *page
      http-response-502: *page
      http-response-503: *page
      http-response-504: *page
    findings: [UnsupportedAnnotation blue-green-deploy ... haptic.rs/canary, UnsupportedAnnotation haproxy-ingress.github.io/]
    forbidden_findings: [RouteClosed, IgnoredAnnotation]
    requests:
      - {scheme: both, expect: {backend: app}}
      - {host: alias.<host>, expect: 404}
