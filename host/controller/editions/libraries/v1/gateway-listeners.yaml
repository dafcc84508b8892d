# The part of the library `gateway` that renders Gateways and ListenerSets: ports, listeners, binds, Services and statuses.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: gateway-listeners
spec:
  revision: "1"
  templateSnippets:
    # `gateway` is the NAMESPACE/NAME of a Gateway. Listeners of one family can share a port.
    gateway-listener-macros:
      template: |
        {% set families = {"HTTP": "http", "HTTPS": "tls", "TLS": "tls", "TCP": "tcp"} %}

        {# Claims the ports and host names of an object. The rank 0 of a Gateway wins over the rank 1 of its ListenerSets. #}
        {% macro claim_listeners(object, gateway, rank, address) %}
          {% set owner = [rank, object.metadata.namespace, object.metadata.name] %}
          {% for listener in object.spec.listeners if listener.protocol in families and listener.port is integer and 0 < listener.port < 65536 %}
            {% set family = families[listener.protocol] %}
            {{ emit("gateway-port-claims", key=[gateway, listener.port, rank], value=[family, owner]) }}
            {{ emit("gateway-host-claims", key=[gateway, listener.port, family, listener.hostname or "", rank], value=owner) }}
            {{ emit("gateway-port-requests", key=[rank], value=[gateway, listener.port, address]) }}
          {% endfor %}
        {% endmacro %}

        {# Sets `out.service` to the name of a Gateway's Service. An existing one keeps its name if the controller name changes. #}
        {% macro name_service(out, gateway) %}
          {% set out.service = collected("_gateway-existing-services", gateway) | first
              or ("gw-" ~ gateway | regex_replace("[^a-z0-9]+", "-"))[:46] | trim("-") ~ "-" ~ ((gateway_controller ~ " " ~ gateway) | sha256)[:16] %}
        {% endmacro %}

        {# Names the second hop of a port. Abstract sockets belong to the network namespace, so the name includes the address. #}
        {% macro hop_name(gateway, port, mode) %}
          {{- ([bind_address or "", http_port, gateway, port, mode] | join(" ") | sha256)[:32] }}
        {%- endmacro %}

        {% macro report_failure(object) %}
          {{ status(object, {"conditions": [{"type": "Accepted", "status": "False", "reason": "Invalid"}]}, when="failed") }}
        {% endmacro %}
    gateway-claims:
      template: |
        {% from "gateway-listener-macros" import claim_listeners, report_failure %}
        {{ report_failure(item) }}
        {% set spec = item.spec %}
        {% set id = item.metadata.namespace ~ "/" ~ item.metadata.name %}
        {% set found = namespace(problem=none, addresses=[]) %}
        {% for address in spec.addresses or [] %}
          {% if (address.type or "IPAddress") != "IPAddress" %}
            {% set found.problem = ["UnsupportedAddress", "the address type " ~ address.type ~ " is not supported; use IPAddress"] %}
          {% elif address.value and not address.value | regex_match("^(?:[0-9]{1,3}(?:\\.[0-9]{1,3}){3}|[0-9A-Fa-f.]*:[0-9A-Fa-f:.]+)$") %}
            {% set found.problem = ["UnsupportedAddress", address.value ~ " is not an IP address; fix spec.addresses"] %}
          {% elif address.value %}
            {% set found.addresses = found.addresses + [address.value] %}
          {% endif %}
        {% endfor %}
        {% if spec | dig("infrastructure", "parametersRef") %}
          {% set found.problem = ["InvalidParameters", "haptic has no Gateway parameters; remove spec.infrastructure.parametersRef"] %}
        {% elif not collected("gateway-classes", spec.gatewayClassName) | first %}
          {% set found.problem = ["InvalidParameters", "GatewayClass " ~ spec.gatewayClassName ~ " is not accepted; see its status"] %}
        {% endif %}
        {% if spec | dig("defaultScope") == "All" %}
          {{ warn("spec.defaultScope has no effect", reason="UnsupportedValue", hint="name the Gateway in the parentRefs of its routes") }}
        {% endif %}
        {% if not found.problem %}
          {{ claim_listeners(item, id, 0, found.addresses | first or "") }}
        {% endif %}
        {% from "gateway-certificates" import read_key_pair %}
        {% set client = namespace(problem=none, pair=none) %}
        {% set ref = spec | dig("tls", "backend", "clientCertificateRef") %}
        {% if ref %}
          {{ read_key_pair(client, ref, "Gateway", item.metadata.namespace, "InvalidClientCertificateRef") }}
        {% endif %}
        {{ emit("gateways", key=[id], value={"namespace": item.metadata.namespace, "problem": found.problem, "addresses": found.addresses,
            "allowed_sets": dict({"from": "None"}, **(spec | dig("allowedListeners", "namespaces") or {})),
            "frontend_tls": spec | dig("tls", "frontend"),
            "client_problem": client.problem,
            "client": (ref.namespace or item.metadata.namespace) ~ "/" ~ ref.name if client.pair and not client.problem else ""}) }}
    gateway-set-claims:
      template: |
        {% set ref = item | dig("spec", "parentRef") or {} %}
        {% set id = (ref.namespace or item.metadata.namespace) ~ "/" ~ (ref.name or "") %}
        {% set gateway = collected("gateways", id) | first %}
        {% if gateway and (ref.kind or "Gateway") == "Gateway" and ref | dig("group") in [none, "gateway.networking.k8s.io"] %}
          {% from "gateway-listener-macros" import claim_listeners, report_failure %}
          {% from "gateway-permissions" import admits %}
          {{ report_failure(item) }}
          {% set problem = ["NotAllowed", "Gateway " ~ id ~ " does not allow ListenerSets of this namespace; see its spec.allowedListeners"]
                if not admits(gateway.allowed_sets, gateway.namespace, item.metadata.namespace)
              else ["ParentNotAccepted", "Gateway " ~ id ~ " is not accepted; see its status"] if gateway.problem else none %}
          {% if not problem %}
            {{ claim_listeners(item, id, 1, gateway.addresses | first or "") }}
          {% endif %}
          {{ emit("gateway-sets", key=[item.metadata.namespace, item.metadata.name], value={"gateway": id, "problem": problem}) }}
        {% endif %}
    frontends/82-gateway-tenant-names:
      template: |
        {% for name in ["httproutes", "grpcroutes", "tlsroutes", "listenersets"]
            if untrusted_tenants and resources[name] is defined and collected_keys("gateway-classes") %}
          {{ render_each("_gateway-tenant-names", resources[name].list()) }}
        {% endfor %}
    # Emits the host names that a route or a ListenerSet has on a Gateway that admits it. A key has the labels from the last.
    _gateway-tenant-names:
      template: |
        {% from "gateway-permissions" import admits, covers %}
        {% set own, spec = item.metadata.namespace, item.spec or {} %}
        {% macro claim(id, host) %}
          {{ emit("_gateway-tenant-names", key=[id] + host.split(".") | reverse | list,
              value={"host": host, "namespace": own, "age": item.metadata.creationTimestamp | default("~") ~ own}) }}
        {% endmacro %}
        {% set set = collected("gateway-sets", own, item.metadata.name) | first if spec.listeners else none %}
        {% for host in (spec.listeners if set and not set.problem else []) | map("dig", "hostname") | select %}
          {{ claim(set.gateway, host) }}
        {% endfor %}
        {% for ref in spec.parentRefs or [] if (ref.kind or "Gateway") == "Gateway" %}
          {% set parent = ref.namespace or own %}
          {% for listener in resources.gateways.get_single(parent, ref.name or "") | dig("spec", "listeners") or []
              if (ref.sectionName or listener.name) == listener.name
                and admits(dict({"from": "Same"}, **(listener | dig("allowedRoutes", "namespaces") or {})), parent, own) %}
            {% for host in spec.hostnames or [] if not listener.hostname or covers(listener.hostname, host) %}
              {{ claim(parent ~ "/" ~ ref.name, host) }}
            {% endfor %}
          {% endfor %}
        {% endfor %}
    # A tenant's listener would take the requests of the routes on wider listeners. The Gateway's own wildcards yield to it.
    _gateway-check-tenant:
      template: |
        {% from "gateway-permissions" import covers %}
        {% set labels, found = host.split(".") | reverse | reject("eq", "*") | list, namespace(claims=[]) %}
        {% for length in range(labels | length + 1) if host %}
          {% set found.claims = found.claims + collected("_gateway-tenant-names", id, *(labels[:length] + (["*"] if length < labels | length else []))) %}
        {% endfor %}
        {% for claim in found.claims | rejectattr("namespace", "eq", own) | selectattr("age", "lt", item.metadata.creationTimestamp | default("~") ~ own)
            if covers(host, claim.host) or covers(claim.host, host) and claim.namespace != gateway.namespace %}
          {% set state.conflict = ["HostnameConflict", "the older namespace " ~ claim.namespace ~ " has the host " ~ claim.host ~ "; use another host name"] %}
        {% endfor %}
        {% if not host %}
          {% set state.conflict = ["HostnameConflict", "with the setting untrusted_tenants, a tenant's listener needs a host name; add one"] %}
        {% endif %}
        {% set state.rejected = state.rejected or state.conflict %}
    # Gives each port of each Gateway a pod port. The Services record the assignment, so that it outlasts the controller. A new port
    # starts its search at a hash, so that the port of a deleted Gateway is rarely reused at once.
    gateway-pod-ports:
      template: |
        {% from "gateway-listener-macros" import name_service %}
        {% set first, count = gateway_ports.first, [gateway_ports.count, 65536 - gateway_ports.first] | min %}
        {% set ports = namespace(used=[], kept=[], found=none, counts={}) %}
        {% set requests = collected("gateway-port-requests") | unique | list %}
        {% for service in resources.services.fetch(installation.namespace) if requests and service.metadata.name is startingwith("gw-") %}
          {% set ports.used = (ports.used + (service.spec.ports or []) | map("dig", "targetPort") | list) | list %}
        {% endfor %}
        {% set ports.used = ports.used | select("integer") | select("ge", first) | select("lt", first + count) | unique | list %}
        {% for gateway, port, _ in requests %}
          {# The limit keeps the ListenerSets of one Gateway from taking all ports. #}
          {% set taken = ports.counts | dig(gateway) or 0 %}
          {% if taken == 64 %}{% continue %}{% endif %}
          {% set ports.counts = dict(ports.counts, **{gateway: taken + 1}) %}
          {{ name_service(ports, gateway) }}
          {% set service = resources.services.get_single(installation.namespace, ports.service) %}
          {% set ports.found = (service | dig("spec", "ports") or []) | selectattr("port", "eq", port) | map("dig", "targetPort") | first %}
          {% if ports.found is not integer or not first <= ports.found < first + count or ports.found in ports.kept %}
            {% set ports.found = none %}
            {% set start = ((gateway ~ ":" ~ port) | sha256)[:8] | int(base=16) %}
            {% for step in range(count if ports.used | length < count else 0) %}
              {% if first + (start + step) % count not in ports.used %}
                {% set ports.found = first + (start + step) % count %}
                {% set ports.used = (ports.used + [ports.found]) | list %}
                {% break %}
              {% endif %}
            {% endfor %}
          {% endif %}
          {% if ports.found %}
            {% set ports.kept = (ports.kept + [ports.found]) | list %}
          {% endif %}
          {{ emit("gateway-bindings", key=[gateway, port], value={"port": port, "bind_port": ports.found, "address": bind_address,
              "problem": none if ports.found else ["PortUnavailable", "all pod ports for Gateways are in use; raise gateway_ports.count"]}) }}
        {% endfor %}
    # Without Services, a listener binds its own port, and the older Gateway keeps a contested one.
    gateway-own-ports:
      template: |
        {% set reserved = [http_port, https_port, extraContext | dig("metrics_port")]
            + (extraContext | dig("tcp_services") or {}) | items | map("last") | map("dig", "port") | list %}
        {% set ports = namespace(used=[]) %}
        {% for gateway, port, address in collected("gateway-port-requests") | unique %}
          {% set holder = ports.used | selectattr("port", "eq", port) | selectattr("address", "in", [address, ""]) | first if address
              else ports.used | selectattr("port", "eq", port) | first %}
          {% set problem = "haptic itself listens on port " ~ port ~ "; choose another port, or change http_port or https_port" if port in reserved
              else "Gateway " ~ holder.gateway ~ " uses port " ~ port ~ "; choose another port, or give each Gateway an address" if holder %}
          {% if not problem %}
            {% set ports.used = (ports.used + [{"port": port, "address": address, "gateway": gateway}]) | list %}
          {% endif %}
          {{ emit("gateway-bindings", key=[gateway, port], value={"port": port, "bind_port": port, "address": address or bind_address,
              "problem": ["PortUnavailable", problem] if problem else none}) }}
        {% endfor %}
    # Decides the protocol family and the client certificate validation of one port, `item`.
    gateway-port:
      template: |
        {% from "gateway-certificates" import read_authorities %}
        {% from "_gateway-revocations" import read_revocations %}
        {% from "gateway-listener-macros" import hop_name %}
        {% set id, port = item %}
        {% set gateway = collected("gateways", id) | first %}
        {% set family, owner = collected("gateway-port-claims", id, port) | first %}
        {% set binding = collected("gateway-bindings", id, port) | first
            or {"problem": ["PortUnavailable", "no pod port is assigned; a Gateway and its ListenerSets can use up to 64 ports"]} %}
        {% set socket = "routes:" ~ id ~ ":" ~ port %}
        {% set settings = (gateway.frontend_tls | dig("perPort") or []) | selectattr("port", "eq", port) | map("dig", "tls") | list %}
        {% set validation = (settings[0] if settings else gateway.frontend_tls | dig("default")) | dig("validation") %}
        {% set clients = namespace(problem=none, pem="", crl="") %}
        {% if family == "tls" %}
          {% if validation %}
            {{ read_authorities(clients, validation.caCertificateRefs or [], "Gateway", gateway.namespace, "InvalidCACertificateKind") }}
            {{ read_revocations(clients, validation.caCertificateRefs or [], gateway.namespace) }}
          {% endif %}
          {% for mode in ["https", "terminate"] %}
            {{ map_entry("routes.map", key=[socket, "/", mode, "||/"], value="gateway-hop:" ~ hop_name(id, port, mode)) }}
          {% endfor %}
        {% endif %}
        {{ emit("gateway-ports", key=[id, port], value=dict(binding, family=family, owner=owner,
            socket=socket, files="gateway_" ~ id | replace("/", "_") ~ "_" ~ port, client_authorities=clients.pem, client_problem=clients.problem,
            client_revocations=clients.crl,
            requires_clients=true if settings and validation and validation.mode != "AllowInsecureFallback" else false,
            client_validation=(validation.mode or "AllowValidOnly") if validation and family == "tls" else none)) }}
    gateway-listeners:
      template: |
        {% set id = item.metadata.namespace ~ "/" ~ item.metadata.name %}
        {% set gateway = collected("gateways", id) | first %}
        {% if gateway %}
          {% set kind, rank, listeners = "Gateway", 0, item.spec.listeners %}
          {% include "gateway-resolve-listeners" %}
        {% endif %}
    gateway-set-listeners:
      template: |
        {% set set = collected("gateway-sets", item.metadata.namespace, item.metadata.name) | first %}
        {% if set %}
          {% set id = set.gateway %}
          {% set gateway = collected("gateways", id) | first %}
          {% set kind, rank, listeners = "ListenerSet", 1, [] if set.problem else item.spec.listeners %}
          {% include "gateway-resolve-listeners" %}
        {% endif %}
    # Validates and programs the `listeners` of `item`, and emits what routes and statuses need to know of them.
    gateway-resolve-listeners:
      template: |
        {% from "gateway-listener-macros" import families, report_failure %}
        {{ report_failure(item) }}
        {% set own = item.metadata.namespace %}
        {% set all = namespace(parents=[], reports=[]) %}
        {% for listener in listeners %}
          {% set host = listener.hostname or "" %}
          {% set family = families | dig(listener.protocol) %}
          {% set port = collected("gateway-ports", id, listener.port) | first if family and listener.port is integer else none %}
          {% set mode = {"HTTP": "http", "HTTPS": "https", "TCP": "tcp"} | dig(listener.protocol)
              or ("passthrough" if listener | dig("tls", "mode") == "Passthrough" else "terminate") %}
          {% set name = [own, item.metadata.name, "set" if rank else none, listener.name] | select | map("url_encode") | join("/") %}
          {% set state = namespace(conflict=none, rejected=none, problem=none, kinds=[], usable=true, overlap=none) %}
          {% include "gateway-check-listener" %}
          {% if untrusted_tenants and own != gateway.namespace and family in ["http", "tls"] %}
            {% include "_gateway-check-tenant" %}
          {% endif %}
          {% if not state.rejected and mode in ["https", "terminate"] %}
            {% include "gateway-listener-certificates" %}
          {% endif %}
          {% set valid = state.usable and not state.rejected and state.kinds | length > 0 %}
          {% if port and not state.conflict and not port.problem and state.rejected | dig(0) != "Invalid" %}
            {% include "gateway-listener-entries" %}
          {% endif %}
          {% set all.parents = all.parents + [{"name": listener.name, "id": name, "port": listener.port, "host": host, "mode": mode,
              "kinds": state.kinds, "namespaces": dict({"from": "Same"}, **(listener | dig("allowedRoutes", "namespaces") or {})), "valid": valid}] %}
          {% set all.reports = all.reports + [{"name": listener.name, "id": name, "kinds": state.kinds, "valid": valid,
              "conflict": state.conflict, "rejected": state.rejected, "unresolved": state.problem, "overlap": state.overlap}] %}
        {% endfor %}
        {{ emit("gateway-listeners", key=[kind, own, item.metadata.name], value={"gateway": id, "client": gateway.client, "listeners": all.parents}) }}
        {{ emit("gateway-listener-reports", key=[kind, own, item.metadata.name], value=all.reports) }}
        {% if rank and all.reports | selectattr("valid") | list %}
          {{ emit("gateway-attached-sets", key=[id]) }}
        {% endif %}
    # Sets `state.kinds`, `state.conflict`, `state.overlap` and `state.rejected` for `listener`.
    gateway-check-listener:
      template: |
        {% from "gateway-permissions" import covers %}
        {% set supported = {"HTTP": ["HTTPRoute", "GRPCRoute"], "HTTPS": ["HTTPRoute", "GRPCRoute"], "TLS": ["TLSRoute"], "TCP": ["TCPRoute"]}
            | dig(listener.protocol) or [] %}
        {% for wanted in listener | dig("allowedRoutes", "kinds") or [] %}
          {% if wanted.kind in supported and wanted | dig("group") in [none, "gateway.networking.k8s.io"] %}
            {% set state.kinds = (state.kinds + [wanted.kind]) | unique | list %}
          {% else %}
            {% set state.problem = ["InvalidRouteKinds", "the protocol " ~ listener.protocol ~ " has no routes of the kind " ~ wanted.kind
                ~ "; fix allowedRoutes.kinds"] %}
          {% endif %}
        {% else %}
          {% set state.kinds = supported %}
        {% endfor %}
        {% if port %}
          {% set position = loop.index0 %}
          {% for other in listeners %}
            {% if loop.index0 == position or other.port != listener.port or other.protocol not in families %}
            {% elif families[other.protocol] != family %}
              {# An earlier object decides the protocol. Within one object, no listener wins. #}
              {% if port.owner == [rank, own, item.metadata.name] %}
                {% set state.conflict = ["ProtocolConflict", "the listener " ~ other.name ~ " uses this port for " ~ other.protocol ~ "; change one of the ports"] %}
              {% endif %}
            {% elif (other.hostname or "") == host %}
              {% set state.conflict = ["HostnameConflict", "the listener " ~ other.name ~ " has the same port and host name; change one of them"] %}
            {% elif family == "tls" and (covers(host, other.hostname or "") or covers(other.hostname or "", host)) %}
              {% set state.overlap = ["OverlappingHostnames", "the host name overlaps with that of the listener " ~ other.name] %}
            {% endif %}
          {% endfor %}
          {% if port.family != family %}
            {% set state.conflict = ["ProtocolConflict", "another listener of Gateway " ~ id ~ " uses this port for another protocol; choose another port"] %}
          {% elif collected("gateway-host-claims", id, listener.port, family, host) | first != [rank, own, item.metadata.name] %}
            {% set state.conflict = ["HostnameConflict", "an earlier listener of Gateway " ~ id ~ " has this port and host name; change one of them"] %}
          {% endif %}
        {% endif %}
        {% if not family %}
          {% set state.rejected = ["UnsupportedProtocol", "the protocol " ~ listener.protocol ~ " is not supported; use HTTP, HTTPS, TLS or TCP"] %}
        {% elif gateway.problem %}
          {% set state.usable = false %}
          {% set state.rejected = ["Invalid", "the Gateway is not accepted"] %}
        {% elif not port %}
          {% set state.rejected = ["PortUnavailable", "the port must be a number from 1 to 65535"] %}
        {% elif host | length > 253 or not host | regex_match("^(?:(?:\\*\\.)?[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?)?$") or (host and family == "tcp") %}
          {% set state.rejected = ["Invalid", "the host name must be a lower-case DNS name, and a TCP listener has none"] %}
        {% elif state.conflict or port.problem %}
          {% set state.rejected = state.conflict or port.problem %}
        {% elif mode not in ["https", "terminate"] %}
          {% include "_gateway-check-unvalidated" %}
        {% elif port.client_validation %}
          {% set state.problem = port.client_problem or state.problem %}
          {% if not port.client_authorities %}
            {% set state.rejected = ["NoValidCACertificate", "client certificates cannot be validated without a CA certificate; fix spec.tls.frontend"] %}
          {% endif %}
        {% endif %}
        {% if listener | dig("tls", "options") %}
          {{ warn("listener " ~ listener.name ~ ": tls.options has no effect", reason="UnsupportedValue", hint="remove it") }}
        {% endif %}
    # A listener that does not terminate TLS cannot validate clients. It is rejected if `perPort` can be meant for no other listener.
    _gateway-check-unvalidated:
      template: |
        {% set others = listeners | selectattr("port", "eq", listener.port) | map("dig", "tls", "certificateRefs") | select | list %}
        {% if port.requires_clients and not (family == "tls" and others and not listener | dig("tls", "certificateRefs")) %}
          {% set state.rejected = ["UnsupportedValue", "spec.tls.frontend.perPort requires client certificates on this port, but the listener "
              ~ "does not terminate TLS; terminate it, or remove the entry"] %}
        {% elif port.client_validation %}
          {{ warn("listener " ~ listener.name ~ ": spec.tls.frontend has no effect on TLS passthrough", reason="UnsupportedValue",
              hint="validate clients in the backend, and give the port an entry without `validation` in perPort") }}
        {% endif %}
    # Declares the certificates of `listener`. The first one serves its host name. Each also serves its own DNS names, if these
    # belong to this listener and not to a more specific one.
    gateway-listener-certificates:
      template: |
        {% from "gateway-certificates" import read_key_pair %}
        {% set refs = listener | dig("tls", "certificateRefs") or [] %}
        {% set loaded = namespace(certificates=[]) %}
        {% for ref in refs %}
          {{ read_key_pair(state, ref, kind, own, "InvalidCertificateRef") }}
          {% if state.pair %}
            {% call try_part(field="listener " ~ listener.name ~ ": " ~ state.pair.label, severity="warning") %}
              {% set path = certificate(state.pair.file, state.pair.certificate, state.pair.key, keep_last=true) %}
              {% set loaded.certificates = loaded.certificates + [[path, certificate_names(path)]] %}
            {% endcall %}
          {% endif %}
        {% endfor %}
        {% if not refs or loaded.certificates | length < refs | length %}
          {% set state.problem = state.problem or ["InvalidCertificateRef", "the listener has no usable certificate; see tls.certificateRefs and the Events"] %}
          {% set state.usable = loaded.certificates | length > 0 %}
        {% endif %}
        {% set list = port.files ~ "_" ~ mode ~ ".crtlist" %}
        {% for path, names in loaded.certificates %}
          {% set served = namespace(names=[]) %}
          {% for dns_name in names if dns_name | regex_match("^(?:\\*\\.)?[a-z0-9._-]{1,253}$") %}
            {% set labels = dns_name | split(".") | list %}
            {% for depth in range(labels | length + 1) %}
              {% set candidate = dns_name if depth == 0 else "*." ~ labels[depth:] | join(".") if labels[depth:] else "" %}
              {% if candidate == host %}
                {% set served.names = served.names + [dns_name] %}
              {% endif %}
              {% if candidate == host or collected("gateway-host-claims", id, listener.port, "tls", candidate) %}
                {% break %}
              {% endif %}
            {% endfor %}
            {% if host and dns_name == "*." ~ host | regex_replace("^[^.]*\\.", "") %}
              {% set served.names = served.names + [host] %}
            {% endif %}
          {% endfor %}
          {% if loop.first and host %}
            {% set served.names = served.names + [host] %}
          {% endif %}
          {% if served.names %}
            {{ crt_list_entry(list, path, sni=served.names) }}
          {% endif %}
          {# A wildcard in a crt-list covers one label, so deeper names depend on the default certificate. #}
          {% if loop.first and (not host or host is startingwith("*.")) %}
            {{ emit("gateway-default-certificates", key=[id, listener.port, mode, 1 if host else 0], value=path) }}
          {% endif %}
        {% endfor %}
    # A listener holds its host name even while it is invalid, so that its requests never reach a wider one. A TLS port has up to
    # three sockets. All get entries, so that the running worker keeps its routes while a reload changes the binds.
    gateway-listener-entries:
      template: |
        {% from "routing-macros" import add_listener %}
        {% if family == "tls" %}
          {{ add_listener(port.socket ~ "/sni", host, name if mode == "passthrough" else port.socket ~ "/" ~ mode) }}
          {{ add_listener(port.socket ~ "/tls", host, name if mode == "terminate" else "other") }}
          {{ add_listener(port.socket, host, name if mode == "https" else "other") }}
        {% else %}
          {{ add_listener(port.socket, host, name) }}
        {% endif %}
        {% if valid %}
          {{ emit("gateway-sockets", key=[id, listener.port, mode], value=[rank, own, item.metadata.name, listener.name]) }}
          {{ emit("gateway-modes", key=[mode]) }}
          {% if mode in ["https", "terminate"] and port.client_validation %}
            {{ emit("gateway-modes", key=["mtls" if mode == "https" else "stream-mtls"]) }}
          {% endif %}
        {% endif %}
    # `binds([gateway, port], frontend, wanted)` prints the bind lines for the modes in `wanted`. Each port is a unit, so that one
    # which cannot be bound costs no other.
    gateway-binds:
      template: |
        {% from "gateway-listener-macros" import hop_name %}

        {% macro bind_socket(frontend, id, port, mode, hop) %}
        {% set place = {"address": "abns@haptic-" ~ hop_name(id, port.port, mode), "accept_proxy": true} if hop
            else {"address": port.address, "dual_stack": true} %}
        {% set name = port.socket ~ {"sni": "/sni", "terminate": "/tls"} | dig(mode) | default("", true) %}
        {% set tls = namespace(options={}) %}
        {% if mode in ["https", "terminate"] %}
          {% set list = port.files ~ "_" ~ mode ~ ".crtlist" %}
          {% set default = collected("gateway-default-certificates", id, port.port, mode) | first %}
          {% set tls.options = {"ssl": true, "crt_list": crt_list_file(list), "strict_sni": not default,
              "alpn": alpn if mode == "https" else none, "no_alpn": mode != "https"} %}
          {% if default %}
            {# HAProxy sets the default only when it loads. The option keeps the entry on its own line, and the comment causes the reload. #}
            {{- crt_list_entry(list, default, sni=["*"], options="ssl-min-ver " ~ minimum_tls_version) }}
          # default certificate {{ (default | sha256)[:16] }}
          {% endif %}
          {% if port.client_validation %}
            {% set required = port.client_validation != "AllowInsecureFallback" %}
            {% set tls.options = dict(tls.options, ca_file=ca_file(port.files ~ "_clients.pem", port.client_authorities),
                crl_file=crl_file(port.files ~ "_revoked.pem", port.client_revocations) if port.client_revocations else none,
                verify="required" if required else "optional", ca_ignore_err=none if required else "all", crt_ignore_err=none if required else "all") %}
            {% if required %}
          acl gateway_mtls so_name -m str {{ name }}
            {% endif %}
          {% endif %}
        {% endif %}
          {{ bind(frontend, none if hop else port.bind_port, name=name, **dict(place, **tls.options)) }}
        {% endmacro %}

        {% macro binds(key, frontend, wanted) %}
        {% set modes = collected_keys("gateway-sockets", key) | map("last") | list %}
        {% set by_sni = "passthrough" in modes or "terminate" in modes %}
        {% set failed = [{"type": "Programmed", "status": "False", "reason": "Invalid"}] %}
        {% for mode in modes + (["sni"] if by_sni else []) if mode in wanted %}
          {% for rank, own, name, listener in collected("gateway-sockets", key) %}
        {{- status((resources.listenersets if rank else resources.gateways).get_single(own, name),
                {"conditions": failed, "listeners": [{"name": listener, "conditions": failed}]}, when="failed") -}}
          {% endfor %}
        {{ bind_socket(frontend, key[0], collected("gateway-ports", key) | first, mode, by_sni and mode != "sni") }}
        {% endfor %}
        {% endmacro %}
    gateway-http-binds:
      template: |
        {% from "gateway-binds" import binds %}
        {{ binds(item, "gateway", ["http", "https"]) }}
    gateway-tls-binds:
      template: |
        {% from "gateway-binds" import binds %}
        {{ binds(item, "gateway-tls", ["sni"]) }}
    gateway-tcp-binds:
      template: |
        {% from "gateway-binds" import binds %}
        {{ binds(item, "gateway-tcp", ["tcp", "terminate"]) }}
    gateway-hops:
      template: |
        {% from "gateway-listener-macros" import hop_name %}
        {% set sockets = collected_keys("gateway-sockets", item.metadata.namespace ~ "/" ~ item.metadata.name) | list %}
        {% for id, port, mode in sockets
            if mode == "terminate" or (mode == "https" and ([id, port, "terminate"] in sockets or [id, port, "passthrough"] in sockets)) %}
        backend gateway-hop:{{ hop_name(id, port, mode) }} from haptic-tcp
          server {{ mode }} abns@haptic-{{ hop_name(id, port, mode) }} send-proxy-v2
        {% endfor %}
    # A Service selects pods of its own namespace only, so it is beside the HAProxy pods. It keeps the ports of invalid listeners
    # and of a rejected Gateway, so that an error does not cost the Gateway its address.
    gateway-service:
      template: |
        {% from "gateway-listener-macros" import name_service %}
        {% set id = item.metadata.namespace ~ "/" ~ item.metadata.name %}
        {% set out = namespace(ports=[], labels=dict(item.spec | dig("infrastructure", "labels") or {}, **gateway_services.labels),
            spec={"type": gateway_services.type, "selector": gateway_services.selector}) %}
        {% for binding in collected("gateway-bindings", id) if not binding.problem %}
          {% set out.ports = out.ports + [{"name": "port-" ~ binding.port, "protocol": "TCP", "port": binding.port, "targetPort": binding.bind_port}] %}
        {% endfor %}
        {{ name_service(out, id) }}
        {% set existing = resources.services.get_single(installation.namespace, out.service) | dig("spec") if not out.ports else none %}
        {% for port in existing | dig("ports") or [] %}
          {% set out.ports = out.ports + [{"name": port.name, "protocol": "TCP", "port": port.port, "targetPort": port.targetPort}] %}
        {% endfor %}
        {% if out.ports %}
          {# A name may be longer than a label's value. #}
          {% for key, value in {"gateway.networking.k8s.io/gateway-name": item.metadata.name, "haptic.rs/gateway-namespace": item.metadata.namespace,
              "gateway.networking.k8s.io/gateway-class-name": item.spec.gatewayClassName} | items if value | length <= 63 %}
            {% set out.labels = dict(out.labels, **{key: value}) %}
          {% endfor %}
          {% set addresses = [existing | dig("loadBalancerIP")] | select | list if existing else (collected("gateways", id) | first).addresses %}
          {% if addresses and gateway_services.type == "LoadBalancer" %}
            {% set out.spec = dict(out.spec, loadBalancerIP=addresses[0]) %}
          {% endif %}
          {% if gateway_services.external_traffic_policy and gateway_services.type != "ClusterIP" %}
            {% set out.spec = dict(out.spec, externalTrafficPolicy=gateway_services.external_traffic_policy) %}
          {% endif %}
          {% set annotations = dict(item.spec | dig("infrastructure", "annotations") or {}, **gateway_services.annotations) %}
          {% set metadata = {"name": out.service, "namespace": installation.namespace, "labels": out.labels,
              "annotations": dict(annotations, **{"haptic.rs/gateway": id})} %}
          {{ resource({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": dict(out.spec, ports=out.ports)}) }}
          {% if gateway_services.aliases and item.metadata.namespace != installation.namespace %}
            {{ resource({"apiVersion": "v1", "kind": "Service", "metadata": dict(metadata, namespace=item.metadata.namespace),
                "spec": {"type": "ExternalName", "externalName": out.service ~ "." ~ installation.namespace ~ ".svc." ~ external_names.cluster_domain}}) }}
          {% endif %}
        {% endif %}
    _gateway-existing-service:
      template: |
        {% set id = item | dig("metadata", "annotations", "haptic.rs/gateway") %}
        {% if id and item | dig("metadata", "labels", "haptic.rs/owner") and item | dig("spec", "type") != "ExternalName" %}
          {{ emit("_gateway-existing-services", key=[id], value=item.metadata.name) }}
        {% endif %}
    # A Gateway that is not served keeps its Service, unless it has moved to another class that exists. A Service that the watch
    # has not delivered is kept as well.
    _gateway-keep-service:
      template: |
        {% from "gateway-listener-macros" import name_service %}
        {% set out = namespace() %}
        {{ name_service(out, item.metadata.namespace ~ "/" ~ item.metadata.name) }}
        {% set service = resources.services.get_single(installation.namespace, out.service) %}
        {% set name = item | dig("spec", "gatewayClassName") or "" %}
        {% set class = resources.gatewayclasses.get_single(name) if resources.gatewayclasses is defined else none %}
        {% set recorded = service or resources.services.get_single(item.metadata.namespace, out.service) %}
        {# A name that is too long for a label is not recorded. #}
        {% set has_moved = class and recorded and recorded | dig("metadata", "labels", "gateway.networking.k8s.io/gateway-class-name")
            != (name if name | length <= 63 else none) %}
        {% set is_served = collected("gateway-classes", name) | length > 0 %}
        {% if not (service if is_served else has_moved) %}
          {{ keep_resources("gateway-service", item) }}
          {% if service and service | dig("spec", "selector") == gateway_services.selector %}
            {% include "_gateway-report-kept-service" %}
          {% endif %}
        {% endif %}
    _gateway-report-kept-service:
      template: |
        {% set problem = "GatewayClass " ~ name ~ (" belongs to another controller" if class else " does not exist") %}
        {{ warn(problem ~ "; Service " ~ installation.namespace ~ "/" ~ out.service ~ " keeps the Gateway's address, but serves nothing",
            reason="ServiceKept", hint="restore the class or the controller name, or delete the Service") }}
        {# The status belongs to the controller of the class. Without one, the address stays, so that DNS records do. #}
        {% if not class %}
          {% set id, gateway = item.metadata.namespace ~ "/" ~ item.metadata.name, {"addresses": []} %}
          {% set out.addresses = [] %}
          {% include "gateway-addresses" %}
          {{ status(item, {"addresses": out.addresses, "listeners": [], "attachedListenerSets": 0, "conditions": [
              {"type": "Accepted", "status": "Unknown", "reason": "Pending", "message": problem},
              {"type": "Programmed", "status": "False", "reason": "Pending", "message": problem}]}) }}
        {% endif %}
    # `listener_statuses(out, reports)` sets `out.listeners`, and `out.deployed` to what changes once HAProxy serves them.
    gateway-listener-statuses:
      template: |
        {% from "gateway-conditions" import condition, flag %}
        {% set pending = ["Pending", "waiting for the HAProxy pods to apply the configuration"] %}
        {% set programmed = {"type": "Programmed", "status": "True", "reason": "Programmed", "message": ""} %}

        {% macro listener_statuses(out, reports, report=true) %}
          {% set out.listeners, out.deployed = [], [] %}
          {% for listener in reports %}
            {% set entry = namespace(conditions=[], kinds=[]) %}
            {% set subject = "listener " ~ listener.name ~ ": " %}
            {{ condition(entry, "Accepted", listener.rejected, subject, report) }}
            {{ condition(entry, "ResolvedRefs", listener.unresolved, subject, report) }}
            {{ condition(entry, "Programmed", pending if listener.valid
                else listener.conflict or ["Invalid", (listener.rejected or listener.unresolved)[1]], report=false) }}
            {% set entry.conditions = entry.conditions + [{"type": "Conflicted", "status": "True" if listener.conflict else "False",
                "reason": listener.conflict | dig(0) or "NoConflicts", "message": listener.conflict | dig(1) or ""}] %}
            {{ flag(entry, "OverlappingTLSConfig", listener.overlap) }}
            {% for kind in listener.kinds %}
              {% set entry.kinds = entry.kinds + [{"group": "gateway.networking.k8s.io", "kind": kind}] %}
            {% endfor %}
            {% set out.listeners = out.listeners + [{"name": listener.name, "supportedKinds": entry.kinds, "conditions": entry.conditions,
                "attachedRoutes": collected("gateway-attached-routes", listener.id) | length}] %}
            {% if listener.valid %}
              {% set out.deployed = out.deployed + [{"name": listener.name, "conditions": [programmed]}] %}
            {% endif %}
          {% endfor %}
        {% endmacro %}

        {# Appends `Accepted`. It is true while some listeners are valid, and then names the others. #}
        {% macro accepted(out, problem, reports, serves) %}
          {% set invalid = reports | rejectattr("valid") | map(attribute="name") | join(", ") %}
          {% set partial = ["ListenersNotValid", "these listeners are not valid: " ~ invalid] if invalid else none %}
          {% if serves and partial %}
            {{ flag(out, "Accepted", partial) }}
          {% else %}
            {{ condition(out, "Accepted", problem or partial) }}
          {% endif %}
        {% endmacro %}
    # Sets `out.addresses` of the Gateway `id`, and `out.waiting` while they do not lead to its listeners.
    gateway-addresses:
      template: |
        {% from "gateway-listener-macros" import name_service %}
        {% if gateway_services.enabled %}
          {{ name_service(out, id) }}
          {% set label = "Service " ~ installation.namespace ~ "/" ~ out.service %}
          {% set service = resources.services.get_single(installation.namespace, out.service) %}
          {% set balancers = service | dig("status", "loadBalancer", "ingress") or [] %}
          {% set assigned = (balancers | map("dig", "ip") | list + balancers | map("dig", "hostname") | list if gateway_services.type == "LoadBalancer"
              else service | dig("spec", "clusterIPs") or []) | select | list %}
          {% set targets = (service | dig("spec", "ports") or []) | map("dig", "targetPort") | list %}
          {% if gateway.addresses and gateway.addresses[0] not in assigned %}
            {% set out.waiting = ["AddressNotUsable", label ~ " does not have the address " ~ gateway.addresses[0] ~ "; see its Events"] %}
          {% elif not assigned %}
            {% set out.waiting = ["AddressNotAssigned", label ~ " has no address yet; see its Events"] %}
          {% elif collected("gateway-bindings", id) | rejectattr("problem") | rejectattr("bind_port", "in", targets) | list %}
            {% set out.waiting = ["Pending", "waiting for the ports of " ~ label] %}
          {% endif %}
        {% else %}
          {% set assigned = gateway.addresses[:1] or gateway_addresses
              or ([bind_address] if bind_address not in [none, "", "*", "::", "0.0.0.0"] else []) %}
        {% endif %}
        {% if gateway.addresses | length > 1 %}
          {% set out.waiting = ["AddressNotUsable", "a Gateway can request only one address; shorten spec.addresses"] %}
        {% endif %}
        {% for address in assigned[:16] %}
          {% set out.addresses = out.addresses + [{"type": "IPAddress" if address | regex_match("^[0-9.]+$|:") else "Hostname", "value": address}] %}
        {% endfor %}
    gateway-status:
      template: |
        {% set id = item.metadata.namespace ~ "/" ~ item.metadata.name %}
        {% set reports = collected("gateway-listener-reports", "Gateway", item.metadata.namespace, item.metadata.name) | first %}
        {% if reports is defined %}
          {% from "gateway-conditions" import condition, flag %}
          {% from "gateway-listener-statuses" import listener_statuses, accepted, pending, programmed %}
          {% set gateway = collected("gateways", id) | first %}
          {% set sets = collected("gateway-attached-sets", id) | length %}
          {% set serves = sets > 0 or reports | selectattr("valid") | list | length > 0 %}
          {% set out = namespace(conditions=[], addresses=[], waiting=none) %}
          {{ listener_statuses(out, reports, report=not gateway.problem) }}
          {% if not gateway.problem %}
            {% include "gateway-addresses" %}
          {% endif %}
          {{ accepted(out, gateway.problem, reports, serves) }}
          {{ condition(out, "Programmed", (out.waiting or pending) if serves else ["Invalid", "the Gateway has no valid listener"], report=false) }}
          {% set unresolved = reports | selectattr("unresolved") | map(attribute="name") | join(", ") %}
          {{ condition(out, "ResolvedRefs", gateway.client_problem
              or (["ListenersNotResolved", "these listeners have unresolved references: " ~ unresolved] if unresolved else none),
              report=gateway.client_problem) }}
          {% if "AllowInsecureFallback" in gateway.frontend_tls | tojson %}
            {{ flag(out, "InsecureFrontendValidationMode", ["ConfigurationChanged", "clients without a valid certificate are accepted"]) }}
          {% endif %}
          {{ status(item, {"conditions": out.conditions, "addresses": out.addresses, "listeners": out.listeners, "attachedListenerSets": sets}) }}
          {{ status(item, {"conditions": [programmed] if serves and not out.waiting else [], "listeners": out.deployed}, when="deployed") }}
        {% endif %}
    gateway-set-status:
      template: |
        {% set reports = collected("gateway-listener-reports", "ListenerSet", item.metadata.namespace, item.metadata.name) | first %}
        {% if reports is defined %}
          {% from "gateway-conditions" import condition %}
          {% from "gateway-listener-statuses" import listener_statuses, accepted, pending, programmed %}
          {% set set = collected("gateway-sets", item.metadata.namespace, item.metadata.name) | first %}
          {% set serves = reports | selectattr("valid") | list | length > 0 %}
          {% set out = namespace(conditions=[]) %}
          {{ listener_statuses(out, reports) }}
          {{ accepted(out, set.problem, reports, serves) }}
          {{ condition(out, "Programmed", pending if serves else set.problem or ["ListenersNotValid", "the ListenerSet has no valid listener"], report=false) }}
          {{ status(item, {"conditions": out.conditions, "listeners": out.listeners}) }}
          {{ status(item, {"conditions": [programmed] if serves else [], "listeners": out.deployed}, when="deployed") }}
        {% endif %}
    # Joins the key `ca.crl` of `refs` in `out.crl`. An unusable list clears `out.pem`, so that no revoked certificate is accepted.
    _gateway-revocations:
      template: |
        {% from "gateway-permissions" import is_granted %}

        {% macro read_revocations(out, refs, own) %}
          {% for ref in refs if not ref.group and ref.kind in ["ConfigMap", "Secret"]
              and is_granted("Gateway", own, ref.kind, ref.namespace or own, ref.name) %}
            {% set object = (resources.secrets if ref.kind == "Secret" else resources.configmaps).get_single(ref.namespace or own, ref.name) %}
            {% set data = object | dig("data", "ca.crl") or "" %}
            {% set pem = (object | dig("stringData", "ca.crl") or data | b64decode(invalid="?")) if ref.kind == "Secret" else data %}
            {% if "-----END X509 CRL-----" in pem %}
              {% set out.crl = out.crl ~ pem | trim ~ "\n" %}
            {% elif pem %}
              {% set out.pem = "" %}
              {% set out.problem = ["InvalidCACertificateRef", ref.kind ~ " " ~ (ref.namespace or own) ~ "/" ~ ref.name
                  ~ " is not usable: ca.crl is not a PEM revocation list; fix or remove the key"] %}
            {% endif %}
          {% endfor %}
        {% endmacro %}
