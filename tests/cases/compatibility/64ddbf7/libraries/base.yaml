apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: base
spec:
  revision: "1"
  # Every key is a variable of every template; a HAProxyTemplateConfig overrides it under spec.extraContext.
  extraContext:
    bind_address: ""
    http_port: 8080
    # Most connections of the whole process; 0 = what HAProxy finds its limits allow.
    max_connections: 0
    hard_stop_after: 60s
    connect_timeout: 1s
    client_timeout: 50s
    server_timeout: 50s
    request_timeout: 10s
    tunnel_timeout: 1h
    # Name servers (address:port) for Services of type ExternalName; none = such Services get no server.
    dns_servers: []
  haproxyConfig:
    # `hook("NAME")` renders every snippet NAME/… in the order of the names; libraries and configurations add theirs.
    template: |
      global
        default-path config
        {% if max_connections %}
        maxconn {{ max_connections }}
        {% endif %}
        hard-stop-after {{ hard_stop_after }}
        {{ hook("global") }}

      defaults haptic
        mode http
        # Clients that keep their connection see no reset when a worker is replaced.
        option idle-close-on-response
        option redispatch
        retries 3
        timeout connect {{ connect_timeout }}
        timeout client {{ client_timeout }}
        timeout server {{ server_timeout }}
        timeout http-request {{ request_timeout }}
        timeout tunnel {{ tunnel_timeout }}
        {{ hook("defaults") }}

      {% if dns_servers %}
      resolvers haptic
        {% for server in dns_servers %}
        nameserver dns{{ loop.index }} {{ server }}
        {% endfor %}
        accepted_payload_size 8192
      {% endif %}

      {{ hook("sections") }}

      frontend http from haptic
        {{ bind("http", http_port, address=bind_address) }}
        {{ hook("frontend") }}
        {{ hook("frontend-http") }}
        default_backend haptic-default

      {{ hook("frontends") }}

      backend haptic-default from haptic
        {{ hook("default-backend") }}
        http-request return status 404 content-type text/plain string "no route\n"

      {{ hook("backends") }}
      {{ hook("units") }}
  templateSnippets:
    # What a client sends about itself is replaced, never trusted.
    frontend/10-forwarded:
      template: |
        http-request set-header X-Forwarded-For %[src]
        http-request set-header X-Forwarded-Proto https if { ssl_fc }
        http-request set-header X-Forwarded-Proto http if !{ ssl_fc }
        http-request set-header X-Forwarded-Host %[req.hdr(host)]
        http-request del-header X-Real-IP
        http-request del-header Forwarded
    # One route table for every frontend, looked up by maps: the cost of a request does not grow with the routes.
    # The key is host and path; hosts hold no `/`, so the two never run into each other.
    frontend/50-routing:
      template: |
        {% macro lookup(host) %}
        http-request set-var(txn.backend) var(txn.key),map_str({{ map_file("path-exact.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) var(txn.key),map_str({{ map_file("path-prefix-exact.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) var(txn.key),map_beg({{ map_file("path-prefix.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) {{ host | literal }},map_str({{ map_file("host-default.map") }}) if !{ var(txn.backend) -m found }
        {% endmacro %}
        http-request set-var(txn.host) req.hdr(host),field(1,:),rtrim(.),lower
        http-request set-var(txn.path) path
        http-request set-var(txn.key) var(txn.host),concat(,txn.path)
        {{ lookup("var(txn.host)") }}
        http-request set-var(txn.parent) var(txn.host),field(2,.,0) if !{ var(txn.backend) -m found }
        http-request set-var(txn.wildcard) str(*.),concat(,txn.parent) if !{ var(txn.backend) -m found }
        http-request set-var(txn.key) var(txn.wildcard),concat(,txn.path) if !{ var(txn.backend) -m found }
        {{ lookup("var(txn.wildcard)") }}
        http-request set-var(txn.key) path if !{ var(txn.backend) -m found }
        {{ lookup("str(*)") }}
        use_backend %[var(txn.backend)] if { var(txn.backend) -m found }
