# The templates of this library for interface 2 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-access
  annotations:
    haptic.rs/library-edition: v3
    haptic.rs/engine-interface: '2'
spec:
  revision: '1'
  extraContext:
    request_checks:
      allowed_urls: []
      preload: true
    firewall_agents: {}
  extraContextSchema:
    request_checks:
      description: The settings for the checks of the request host.
      type: object
      properties:
        allowed_urls:
          description: The URL prefixes of the identity providers that `jwt` and `oidc` policies may use.
          type: array
          maxItems: 256
          items:
            type: string
            maxLength: 2048
            pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
        preload:
          description: Loads the rules for checks while no route has one. With `false`, the first check and the removal of the last reload HAProxy.
          type: boolean
    firewall_agents:
      description: The SPOE agents of web application firewalls, by name. The option `firewall` selects one of their applications.
      type: object
      propertyNames:
        pattern: ^[a-z0-9][a-z0-9-]{0,31}$
      additionalProperties:
        type: object
        required:
        - address
        - applications
        properties:
          address:
            description: The agent's IP address or full DNS name, with its port.
            type: string
            pattern: ^(?:[A-Za-z0-9.-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\]):[0-9]{1,5}$
          applications:
            description: The names of the agent's rule sets that routes may select.
            type: array
            minItems: 1
            items:
              type: string
              pattern: ^[a-z0-9][a-z0-9_-]{0,62}$
          timeout:
            description: How long the agent may take for a request. The default is 2 s.
            type: string
            format: haproxy-duration
          partial_body:
            description: '`Reject` (the default) gives 413 for a body that does not fit into HAProxy''s buffer. `Inspect` sends its start.'
            type: string
            enum:
            - Reject
            - Inspect
  templateSnippets:
    _client-ca:
      template: |
        {# Declares the crt-list `entry` of the certificate `pem` for a host with a client CA. It requests a certificate but does not
           require one, because the host's other Ingresses may need none. #}
        {% from "_secrets" import find, read %}
        {% set secret, name = result_of(find, "secrets", *entry.ca.split("/")), entry.ca | replace("/", "_") %}
        {% set ca, crl = result_of(read, secret, "ca.crt"), result_of(read, secret, "ca.crl") %}
        {% set version = ((ca ~ crl) | sha256)[:16] %}
        {{ crt_list_entry("https.crtlist", pem, sni=entry.sni, options="verify optional ca-file " ~ ca_file(name ~ "_ca.pem", ca).strip()
            ~ (" crl-file " ~ crl_file(name ~ "_crl.pem", crl).strip() if crl else "")) }}
        {{ map_entry("client-cas.map", key=entry.sni[0], value=entry.ca, guard=true) }}
        {{ map_entry("client-cas.map", key=[entry.sni[0], "|", certificate_fingerprint(pem)], value=entry.ca, guard=true) }}
        {{ map_entry("client-ca-versions.map", key=entry.ca, value=version, guard=true) }}
        {{ emit("_client-cas", key=["all"]) }}
        {# Only a reload empties the session cache, so that valid clients verify their certificates again. #}
        {% do file("client-ca_" ~ name ~ ".version", version) %}
    _firewall-messages:
      template: |
        {# The SPOE engine of the `agent` with this `name`. The message is that of coraza-spoa, which requires `app` first. #}
        [haptic-firewall-{{ name }}]
        spoe-agent haptic-firewall-{{ name }}
          groups coraza-req
          option var-prefix firewall
          timeout processing {{ agent.timeout | default("2s") }}
        {% if not haproxy.at_least(3, 2) %}
          timeout hello 2s
          timeout idle 30s
        {% endif %}
        {# coraza-spoa rejects a connection that announces frames of 64 KiB or more. The default is the size of a buffer. #}
        {% if max_header_bytes > 43008 %}
          max-frame-size 65532
        {% endif %}
          use-backend haptic-firewall-{{ name }}
        spoe-message coraza-req
          args app=var(txn.firewall_application) src-ip=src src-port=src_port dst-ip=dst dst-port=dst_port
          args method=method path=var(txn.firewall_target),field(1,?) query=var(txn.firewall_target),field(2,?,0) version=req.ver
          args headers=var(txn.firewall_headers) body=req.body
        spoe-group coraza-req
          messages coraza-req
    _firewall-rules:
      template: |
        {% if firewall_agents %}
        # Firewalls: each application that admits the request leaves the list txn.firewalls. A denial replaces it with a status.
        http-request wait-for-body time 10s if { var(txn.waits) -m str firewall }
        {% for name, agent in firewall_agents | dictsort %}
        {% for application in agent.applications | unique %}
        {% set selected %}{ var(txn.firewalls) -m sub ,{{ application }}, }{% endset %}
        {% if agent.partial_body | default("Reject") == "Reject" %}
        http-request set-var(txn.firewalls) str(413) if {{ selected }} !{ internal.htx.has_eom }
        {% endif %}
        http-request set-var(txn.firewall_application) str({{ application }}) if {{ selected }}
        http-request unset-var(txn.firewall.id) if {{ selected }}
        http-request send-spoe-group haptic-firewall-{{ name }} coraza-req if {{ selected }}
        http-request set-var(txn.firewalls) str(403) if {{ selected }} { var(txn.firewall.action) -m found }
        {# SPOE fails open. The agent sets `id` for every request that it has inspected. #}
        http-request set-var(txn.firewalls) str(503) if {{ selected }} !{ var(txn.firewall.id) -m found }
        http-request set-var(txn.firewalls) "var(txn.firewalls),regsub(',{{ application }},',',')" if {{ selected }}
        {% endfor %}
        {% endfor %}
        http-request lua.decide if { var(txn.waits) -m str firewall }
        {% endif %}
    _request-checks:
      template: |
        {# Reads the Secrets of a check, and declares it for the request host. Secrets never reach a filter plugin. #}
        {% from "_secrets" import find, read %}

        {# Returns `{entries}` with a pair of name and text for each key, or `{error}`. #}
        {% macro read_secret(tenant, reference, keys, optional_keys=[], kind="Secret") %}
          {% set path = reference.split("/") if "/" in reference else [tenant, reference] %}
          {% set secret, label = result_of(find, kind | lower ~ "s", *path), "the " ~ kind ~ " " ~ path | join("/") %}
          {% set data = dict(secret | dig("data") or {}, **(secret | dig("stringData") or {})) %}
          {% set used = (data | list if keys is none else keys + (optional_keys | select("in", data) | list)) %}
          {# Without `keys`, a plugin gets all that exist, as REFERENCE/KEY. Bytes that are not text stay encoded. #}
          {% macro entry(key) %}
            {% set text = result_of(read, secret, key, "") %}
            {{ returns([key, text] if keys is not none else [reference ~ "/" ~ key, text] if text or not data[key]
                else [reference ~ "/" ~ key ~ ":base64", data[key]]) }}
          {% endmacro %}
          {% macro problem(key) %}{{ returns(none if result_of(entry, key)[1] else label ~ " has no text under the key `" ~ key ~ "`") }}{% endmacro %}
          {# The check's ID is a published digest of the entries. With the UID, it cannot confirm a guess of a weak Secret. #}
          {% set uid = secret | dig("metadata", "uid") %}
          {{ returns({"entries": results_of(entry, used) + ([[reference ~ "/:uid", uid]] if uid else []),
              "error": none if keys is none else results_of(problem, used) | select | first | default(none) if secret else label ~ " is missing"}) }}
        {% endmacro %}

        {# `check` has tenant, owner, kind, plugin, settings, on_failure, ca_config_map, and secret and other_secrets: {name, keys, optional_keys}. #}
        {% macro read_granted(reference) %}{{ returns(result_of(read_secret, check.tenant, reference, none)) }}{% endmacro %}
        {% macro read_own(own) %}{{ returns(result_of(read_secret, check.tenant, own.name, own | dig("keys") or [], own.optional_keys or [])) }}{% endmacro %}
        {% macro read_ca(name) %}
          {{ returns(result_of(read_secret, check.tenant, name, ["ca.crt"], [], "ConfigMap") if resources.configmaps is defined
              else {"error": "ConfigMaps are not watched; load the library gateway, or use issuer-ca-secret"}) }}
        {% endmacro %}
        {% set secrets = results_of(read_granted, request_plugin_secrets(check.plugin)) if check.plugin
            else results_of(read_own, ([check.secret] if check.secret else []) + (check.other_secrets or []))
                + results_of(read_ca, [check.ca_config_map] if check.ca_config_map else []) %}
        {% set settings = check.settings if check.kind != "plugin" and check.settings else {} %}
        {% set headers = ((settings | dig("claim_headers") or []) + (settings | dig("bearer", "claim_headers") or [])) | map("first") | list
            + ([settings.id_token_header] if (settings | dig("id_token_header") or "authorization") | lower != "authorization" else []) %}
        {% set result = secrets | selectattr("error") | first or declare_request_check(dict(
            select_keys(check, ["tenant", "owner", "kind", "plugin", "settings", "on_failure"]),
            secrets=[] | chain(*(secrets | map(attribute="entries"))) | list, allowed_urls=request_checks.allowed_urls,
            features=["responses", "target"])) %}
        {% if result.id is defined %}{{ emit("_request-checks", key=["all"]) }}{% endif %}
        {% if result.id is defined and settings | dig("cookie_domain") %}{{ emit("_cookie-domains", key=["all"]) }}{% endif %}
        {{ returns({"Err": result.error} if result.error else {"Ok": {"id": result.id, "reads_body": result.reads_body is true,
            "body_bytes": result.body_bytes, "accepts_partial_body": result.accepts_partial_body, "sees_responses": result.sees_responses,
            "name": "plugin:" ~ check.plugin if check.kind == "plugin" else "jwt-or-oidc" if settings | dig("bearer") else check.kind,
            "headers": headers, "is_optional": check.on_failure == "allow"}}) }}
    _spoe-path:
      template: |
        {# With `default-path config`, HAProxy stays in the directory of an SPOE file, which breaks all later relative paths. The
           agent and the checks start HAProxy in the directory of haproxy.cfg. #}
        {% if firewall_agents or emitted_anywhere("_request-checks") %}
        default-path current
        {% endif %}
    annotation-password:
      template: |
        {% set total = namespace(cost=0) %}
        {% for entry in collected("password-hashes", item[0]) | unique(attribute="user") %}
          {% set total.cost = total.cost + entry.cost %}
          {% if total.cost <= 32768 and entry.hash is startingwith("$") %}
            {{ map_entry("credentials.map", key=["crypt|", entry.user], value=entry.hash) }}
        .if !defined(HAPTIC_PASSWORD_SOCKET)
        user {{ entry.user }} password {{ entry.hash | literal }}
        .endif
          {% elif total.cost <= 32768 %}
        user {{ entry.user }} password {{ entry.hash | literal }}
          {% endif %}
        {% endfor %}
        {% if total.cost > 32768 %}
          {{ warn("some users in the Secrets of namespace " ~ item[0] ~ " cannot log in, because their hashes cost too much in total",
              reason="LimitExceeded", hint="use a lower cost, or auth-url; `haptic docs annotations#passwords` has the limit") }}
        {% endif %}
    backends/36-firewall:
      template: |
        {# Without `libc`, a new worker would reject requests until its first DNS response. #}
        {% for name, agent in firewall_agents | dictsort %}
        backend haptic-firewall-{{ name }} from haptic-tcp
          mode {{ "spop" if haproxy.at_least(3, 2) else "tcp" }}
          server agent {{ agent.address }} resolvers haptic init-addr libc,none{% if haproxy.at_least(3, 2) %} pool-low-conn 16{% endif +%}
        {% endfor %}
    routed/59-hide-sessions:
      template: |
        {% if emitted_anywhere("_cookie-domains") %}
        # Every host of a login's cookie domain gets its cookies. The engine removes them, also on a route without filters.
        acl haptic_has_session req.fhdr(cookie) -m sub haptic-
        http-request set-var(txn.filters,ifnotexists) str(plain=any) if haptic_has_session { var(txn.backend) -m found }
        http-request set-var(txn.needs_filters) int(1) if haptic_has_session
        http-request set-header x-haptic-hide-sessions 1 if haptic_has_session
        {% endif %}
    units/61-passwords:
      template: |
        {# The hashes that only crypt(3) can verify. Their user names are digests, which credentials.map refers to. #}
        {% if collected_keys("password-hashes") %}
        userlist haptic-passwords
        {{ render_each("annotation-password", collected_keys("password-hashes")) }}
        {% endif %}
    units/62-preload-checks:
      template: |
        {# Loads the rules for checks before any route has one, so that no tenant causes a reload with its first or last. #}
        {% if request_checks.preload is not false %}{{ emit("_request-checks", key=["all"]) }}{% endif %}
