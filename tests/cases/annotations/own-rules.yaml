# The rules and scripts that an operator adds, beside the libraries' own.
prefix: nginx.ingress.kubernetes.io/
defaults:
  reload: true
  config:
    templateSnippets:
      frontend/40-own: {template: "http-request deny if { path_beg /admin }\n"}
      ingress-retries: {template: "{% for path in ['/metrics'] %}http-request deny if { path_beg {{ path }} }\n{% endfor %}\n"}
      frontend/05-own: {template: "http-request set-path /maintenance if { path_beg /early/ }\n"}
      frontend/20-own: {template: "http-request set-query kept if { url_param(debug) -m found }\n"}
      routing-path/60-own: {template: "http-request set-path /maintenance if { path_beg /keyed/ }\n"}
      routed/20-own: {template: "http-request set-path /maintenance if { path_beg /routed/ }\n"}
      filters/50-own: {template: "http-request set-path /maintenance if { path_beg /filtered/ }\n"}
      filters/70-own: {template: "http-request set-path /maintenance if { path_beg /decided/ }\n"}
      global/95-own: {template: "lua-load general/own.lua\n"}
      filters/90-own: {template: "http-after-response lua.own if { status 410 }\n"}
    files:
      own.lua: {template: "core.register_action('own', { 'http-after-res' }, function(txn) txn.http:res_set_header('x-own', '1') end)\n"}
cases:
  - name: frontend-rule
    annotations: {proxy-body-size: 2m}
    requests:
      - {path: [/admin, /%61dmin, //admin, /a/../admin], expect: 403}
      - {path: [/admin/../x, /admin/%2e%2e/x], expect: {saw: {path: /x}}}
      - {path: //x/admin, expect: {saw: {path: /x/admin}}}
      - {path: /a//b/./%7E, expect: {saw: {path: /a//b/./%7E}}}

  - name: own-rewrite
    annotations: {proxy-body-size: 2m}
    requests:
      - {path: &rewritten [/early//a, /%65arly/a, /keyed//a, /routed//a, /filtered//a, /decided//a], expect: {saw: {path: /maintenance}}}
      - {path: *rewritten, body: 100000, chunked: true, expect: {saw: {path: /maintenance}}}
      - {path: "/a//b?debug=1", expect: {saw: {path: "/a/b?kept"}}}

  - name: backend-rule
    annotations: {proxy-body-size: 2m}
    requests:
      - {path: &spellings [/metrics, /%6detrics, //metrics, /./metrics], expect: 403}
      # These take a hop inside HAProxy.
      - {path: *spellings, body: 100000, chunked: true, expect: 403}
      - {path: /a//%7E, body: 100000, chunked: true, expect: {saw: {path: /a//%7E, headers: {x-haptic-target: null}}}}
      - {path: /a, headers: {X-Haptic-Target: /metrics}, body: 100000, chunked: true, expect: {saw: {path: /a}}}

  - name: script-for-an-error-page
    annotations: {default-backend: errors, custom-http-errors: 404}
    requests:
      - {headers: {Mock-Status: 410}, expect: {status: 410, headers: {x-own: "1"}}}
      - {headers: {Mock-Status: 404, Errors-Mock-Status: 410}, repeat: 20, expect: {status: 410, body: errors}}
