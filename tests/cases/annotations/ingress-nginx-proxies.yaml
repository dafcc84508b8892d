# A trusted proxy that passes on the client's headers, as most cloud load balancers do.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: forwarded-host-is-ignored
    needs_haproxy: A trace assumes that no proxy is in front.
    settings: {trusted_proxies: [<net>.8/32]}
    annotations: {force-ssl-redirect: true}
    requests:
      - source: 8
        scheme: http
        headers: {X-Forwarded-Proto: https, X-Forwarded-Host: forged.test}
        expect: {saw: {headers: {host: <host>, x-forwarded-host: <host>}}}
      - {source: 8, scheme: http, headers: {X-Forwarded-Host: forged.test}, expect: {status: 308, headers: {location: https://<host>/}}}
