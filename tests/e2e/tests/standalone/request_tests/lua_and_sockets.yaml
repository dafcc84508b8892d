# The test replaces OUTSIDE_PORT and OUTSIDE with a port and a path of its own, which the sandbox must hide.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: test, namespace: haptic}
spec:
  watchedResources:
    services: {apiVersion: v1, resources: services}
  extraContext: {broken: false}
  files:
    route.lua:
      template: |
        local file = io.open("OUTSIDE.txt")
        core.register_fetches("file", function() return file and "visible" or "hidden" end)
        core.register_action("route", {"http-req"}, function(txn)
          if txn.f:path() == "/error" then error("this Lua action fails") end
          txn:set_var("txn.backend", txn.f:req_fhdr("x-backend", 1) or "web")
        end)
  haproxyConfig:
    template: |
      global
        default-path config
        {% if haproxy.at_least(3, 2) %}
        tune.lua.bool-sample-conversion normal
        {% endif %}
        lua-load-per-thread general/route.lua
        {% if broken %}
        nonsense
        {% endif %}

      defaults base
        mode http
        retries 0
        timeout connect 5s
        timeout client 5s
        timeout server 5s

      userlist people
        .if !defined(HAPTIC_PASSWORD_SOCKET)
        user ann insecure-password secret
        .endif

      frontend http from base
        {{ bind("http", 80, dual_stack=true) }}
        {{ bind("http", address="abns@inner", accept_proxy=true, ssl=true, fallback_certificate=true) }}
        http-request return status 200 content-type text/plain lf-string %[lua.file] if { path /file }
        http-request auth if { path /login } !{ http_auth(people) }
        http-request lua.route
        http-request set-header X-Client %[src]
        http-request set-header X-SNI %[ssl_fc_sni] if { ssl_fc_has_sni }
        http-request del-header X-Backend
        http-response set-header X-Port %[dst_port]
        http-response del-header X-Internal
        use_backend %[var(txn.backend)]

      frontend https from base
        mode tcp
        {{ bind("https", 443) }}
        default_backend terminate

      backend terminate from base
        mode tcp
        server inner abns@inner send-proxy-v2

      backend outside-unix from base
        server one unix@OUTSIDE.sock

      backend outside-undeclared from base
        server one 127.0.0.1:OUTSIDE_PORT

      {# The server has the port of the frontend, and two backends share it. #}
      {% for name in ["web", "api"] %}
      {% call backend(name, from="base") %}
        option httpchk GET /health
        {{ server("one", "192.0.2.10", 80, check=true) }}
      {% endcall %}
      {% endfor %}
      {% call backend("secure", from="base") %}
        {{ server("one", "2001:db8::10", 443, ssl=true, verify="none") }}
      {% endcall %}
      {% call backend("outside-declared", from="base") %}
        {{ server("one", "127.0.0.2", OUTSIDE_PORT) }}
      {% endcall %}
  validationTests:
    passes:
      assertions:
        - type: request
          expect:
            status: 200
            backend: web
            headers: {X-Port: "80"}
            backendRequest: {server: "192.0.2.10:80", method: GET, path: /, headers: {host: localhost, x-client: 192.0.2.1}}
        - type: request
          request: {method: POST, host: a.example, path: "/a/../b?c=%20", headers: {X-Backend: api}, body: data}
          backendResponse: {status: 418, headers: {X-Internal: a, X-Kept: b}, body: teapot}
          expect:
            status: 418
            body: ^teapot$
            headers: {x-kept: b}
            absentHeaders: [X-Internal]
            backend: api
            backendRequest: {method: POST, path: "/a/../b?c=%20", headers: {content-length: "4"}, absentHeaders: [x-backend]}
        - type: request
          request: {tls: true, host: "a.example:443"}
          expect: {backend: web, headers: {x-port: "443"}, backendRequest: {headers: {x-sni: a.example}}}
        - type: request
          request: {tls: true, port: 443, sni: b.example}
          expect: {backend: terminate, backendRequest: {headers: {x-sni: b.example}}}
        - type: request
          request: {tls: true, frontend: https, sni: ""}
          expect: {backendRequest: {absentHeaders: [x-sni]}}
        # No agent verifies passwords here, so the userlist has its user.
        - type: request
          request: {source: 198.51.100.7, path: /login, headers: {Authorization: Basic YW5uOnNlY3JldA==}}
          expect: {backendRequest: {headers: {x-client: 198.51.100.7}}}
        - type: request
          request: {source: "2001:db8::7", headers: {x-backend: secure}}
          expect: {backendRequest: {server: "[2001:db8::10]:443", headers: {x-client: "2001:db8::7"}}}
    is-confined:
      assertions:
        - {type: request, request: {path: /file}, expect: {body: ^hidden$}}
        - {type: request, request: {headers: {x-backend: outside-unix}}, expect: {status: 503}}
        - {type: request, request: {headers: {x-backend: outside-undeclared}}, expect: {status: 503}}
        - {type: request, request: {headers: {x-backend: outside-declared}}, expect: {status: 200}}
    fails:
      assertions:
        - {type: request, expect: {status: 404}}
        - {type: request, expect: {backend: api}}
        - {type: request, expect: {absentHeaders: [x-port]}}
        - {type: request, expect: {backendRequest: {path: /other}}}
        - {type: request, expect: {body: text}}
        - {type: request, request: {path: /file}, expect: {backendRequest: {}}}
        - {type: request, request: {port: 81}, expect: {status: 200}}
        - {type: request}
        - {type: deterministic, expect: {status: 200}}
        - {type: request, request: {path: /error}, expect: {status: 200}}
    does-not-start:
      extraContext: {broken: true}
      assertions:
        - {type: request, expect: {status: 200}}
