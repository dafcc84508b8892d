# Values as people write them. `typed_values.rs` compares many more spellings with their plain forms.
prefix: haptic.rs/
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
cases:
  - name: ordinary-values
    annotations: {max-body-size: 1Ki, response-timeout: 1m30s, rate-limit: 1000/m}
    requests:
      - {expect: {backend: app}}

  - name: a-wrong-basic-value-costs-only-its-option
    annotations_only: The API server rejects these in a policy.
    annotations: {hsts: "true", load-balance: heavy, timeout-server: soon, response-headers: "X-Kept: 1"}
    findings: [InvalidValue haptic.rs/hsts ... max-age=31536000, InvalidValue haptic.rs/load-balance ... leastconn, InvalidValue haptic.rs/timeout-server]
    requests:
      - {expect: {backend: app, headers: {x-kept: "1"}}}

  - name: cors-as-people-write-it
    annotations: {cors: true, cors-origins: "https://app.example:443", cors-methods: "get, put"}
    requests:
      - method: OPTIONS
        headers: {Origin: "https://app.example", Access-Control-Request-Method: PUT}
        expect: {status: 204, headers: {access-control-allow-origin: "https://app.example", access-control-allow-methods: "~GET, ?PUT"}}

  - name: key-files-as-editors-save-them
    paths: [/key]
    secrets: {keys: {acme: "\uFEFFthe-key\r\n"}, saved: {auth: "\uFEFFann:{PLAIN}pw\r\n"}}
    annotations: {api-key-secret: keys}
    ingresses:
      - {paths: [/password], annotations: {basic-auth-secret: saved}}
    requests:
      - {path: /key, headers: {X-API-Key: the-key}, expect: {backend: app}}
      - {path: /password, user: "ann:pw", expect: {backend: app}}

  - name: a-dollar-before-a-digit-without-a-group
    annotations: {response-headers: "X-Price: US$5\nX-Escaped: US$$5", request-headers: "X-Price: $1 or $9"}
    requests:
      - {expect: {headers: {x-price: US$5, x-escaped: US$5}, saw: {headers: {x-price: $1 or $9}}}}
