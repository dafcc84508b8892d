# Reads the annotations of Ingresses into typed options. docs/development/annotations.md describes the tables and the options.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: annotations
spec:
  revision: "1"
  extraContext:
    default_annotations: {}
    shared_secrets: []
    shared_services: []
    annotation_forms:
      boolean: {expected: "true or false"}
      integer: {expected: an integer}
      size: {expected: "a number of bytes with an optional k, m or g, such as 8m"}
      duration: {expected: "an integer with the unit ms, s, m, h or d, such as 30s"}
      seconds: {expected: a number of seconds without a unit}
      haproxy-time: {expected: "an integer with the unit ms, s, m, h or d, or a number of milliseconds"}
      haproxy-balance: {expected: "roundrobin, static-rr, leastconn, first, random, source, uri, `url_param NAME` or `hdr(NAME)`"}
      haproxy-format: {expected: "one line of text, which may have `%[src]`, `%[path]`, `%[pathq]`, `%[query]`, `%[method]`, `%[unique-id]` and `%[req.hdr(NAME)]`, and `%%` for `%`"}
      haproxy-headers: {expected: "lines of the form `Name value`, which may have `%[src]`, `%[path]`, `%[pathq]`, `%[query]`, `%[method]`, `%[unique-id]` and `%[req.hdr(NAME)]`, and `%%` for `%`"}
      name: {expected: a header or cookie name}
      names: {expected: "header or method names, separated by commas"}
      networks: {expected: "IP addresses or networks, separated by commas"}
      statuses: {expected: "status codes from 400 to 599, separated by commas"}
      hosts: {expected: "DNS names, separated by commas"}
      origins: {expected: "`*`, or origins such as `https://app.example` or `https://*.example`, separated by commas"}
      text: {expected: one line of at most 1024 characters}
      lines: {expected: lines of text}
      template: {expected: one line of text with known variables}
      url: {expected: "an http or https URL, which may have variables"}
      location: {expected: "a URL or a path, which may have variables"}
      regex: {expected: a regular expression of at most 512 characters}
      replacements: {expected: "lines of the form `REGEX REPLACEMENT`, with `$1` for a group"}
      headers: {expected: "lines of the form `Name: value`, which may have variables"}
      rates: {expected: "rates such as `10/1s` or `100/1m burst 20`, separated by commas"}
      conditions: {expected: "`none`, or some of conn-failure, empty-response, response-timeout, junk-response, 403, 404, 429, 500, 502, 503 and 504"}
      secret: {expected: a Secret as NAME or NAMESPACE/NAME}
      service: {expected: "a Service as NAME or NAMESPACE/NAME, with an optional `:PORT`"}
    annotation_vocabularies:
      haptic:
        rank: 0
        prefixes: [haptic.rs/]
        keys:
          # The library `ingress` reads these itself and reports their errors.
          load-balance: {basic: true, pattern: roundrobin|leastconn|random|first|source|uri, expected: "roundrobin, leastconn, random, first, source or uri", text: "Selects the balancing algorithm. The default is `roundrobin`. `source` and `uri` use consistent hashing.", reload: true}
          timeout-server: {basic: true, pattern: &time "[0-9]{1,9}(?:us|ms|s|m|h|d)?", expected: &units "an integer with the unit us, ms, s, m, h or d", text: "Sets `timeout server` in the backend. Prefer `response-timeout`, which needs no reload.", reload: true}
          timeout-connect: {basic: true, pattern: *time, expected: *units, text: "Sets `timeout connect` in the backend. Prefer `connect-timeout`, which needs no reload.", reload: true}
          request-header: {basic: true, form: text, text: Sets the request header `X-Haptic-Note`., reload: true}
          backend-snippet: {basic: true, form: lines, text: "Adds HAProxy directives to the backend. Requires `templating.rawText: Allowed`.", reload: true}
          check: {basic: true, form: boolean, text: Enables TCP health checks of the endpoints.}
          https-redirect: {basic: true, values: {"true": true, "false": false}, text: Redirects HTTP requests to HTTPS. The default is the setting `https_redirect`.}
          hsts: {basic: true, pattern: "false|max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?", expected: "false, or a header value such as max-age=31536000", text: Sets `Strict-Transport-Security` on HTTPS responses. The default is the setting `hsts`.}
          backend-protocol: {basic: true, pattern: http|https|h2c|h2|grpc|grpcs, expected: "http, https, h2c, h2, grpc or grpcs", text: Selects the protocol for the backends. The default follows `appProtocol`.}
          backend-ca-secret: {basic: true, reload: true, pattern: &secret "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?", expected: &own a Secret in the same namespace, text: Verifies the backend's certificate and name with the Secret's `ca.crt`.}
          backend-client-secret: {basic: true, pattern: *secret, expected: *own, text: Presents the Secret's certificate to the backend.}
          backend-server-name: {basic: true, pattern: "[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?", expected: a DNS name, text: "Sets the SNI name for the backend, which is also the name to verify. The default is `SERVICE.NAMESPACE.svc`."}
          tls-passthrough: {basic: true, reload: true, values: {"true": true, "false": false}, text: Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`.}
          # Paths and hosts
          path-type: {values: {prefix: prefix, exact: exact, begin: begin, regex: regex}, text: "Selects how `ImplementationSpecific` paths match: by whole elements (`prefix`, the default), exactly, as a string prefix (`begin`), or as a regular expression."}
          use-regex: {form: boolean, text: "Reads every path of the Ingress as a case-insensitive regular expression, anchored at its start."}
          rewrite-target: {form: location, text: "Replaces the whole path. `$1` to `$9` are the groups of a regex path. A URL redirects with 302."}
          replace-prefix: {pattern: "/[A-Za-z0-9._~!()*+,=:@/%-]{0,1023}", expected: a path, text: Replaces the part of the path that the rule matched.}
          replace-path: {form: replacements, text: "Replaces the whole path if the regular expression matches it. The lines apply one after the other."}
          host-aliases: {form: hosts, text: Serves the rules of the first host under these names too.}
          # Redirects
          redirect: {form: location, text: Redirects every request.}
          redirect-code: {values: &redirect-codes {"301": 301, "302": 302, "303": 303, "307": 307, "308": 308}, text: The status of `redirect`. The default is 302.}
          app-root: {pattern: "/[!-#%-~]{1,1023}", expected: a path other than /, text: Redirects the path `/` to this path with 302.}
          www-redirect: {form: boolean, text: Redirects each host's counterpart with or without `www.` to the host.}
          redirect-from: {form: hosts, text: Redirects these hosts to the first host of the Ingress.}
          redirect-from-code: {values: *redirect-codes, text: The status of `www-redirect` and `redirect-from`. The default is 308.}
          https-redirect-code: {values: *redirect-codes, text: The status of the HTTPS redirect. The default is 308.}
          https-redirect-port: {form: integer, min: 1, max: 65535, text: The port in the HTTPS redirect. The default is the setting `public_https_port`.}
          # Headers
          upstream-host: {form: template, text: Replaces the `Host` header for the backend.}
          request-headers: {form: headers, text: Sets request headers.}
          response-headers: {form: headers, text: Sets response headers.}
          remove-request-headers: {form: names, text: Removes request headers.}
          remove-response-headers: {form: names, text: Removes response headers.}
          replace-location: {form: replacements, text: Rewrites the backend's `Location` and `Refresh` headers.}
          replace-cookie-path: {form: replacements, text: Rewrites the `Path` of the backend's cookies.}
          replace-cookie-domain: {form: replacements, text: Rewrites the `Domain` of the backend's cookies.}
          client-address-header: {form: name, access: true, text: "Takes the client's address from this header, for address lists, limits and the backend. Every client can set it, so prefer the setting `trusted_proxies`."}
          access-log: {form: boolean, text: "`false` excludes the requests from the access log and the traffic metrics."}
          # CORS
          cors: {form: boolean, text: Answers preflight requests and sets the CORS headers.}
          cors-origins: {form: origins, access: true, text: "The allowed origins. The default is `*`, which browsers accept only for requests without credentials."}
          cors-origin-pattern: {form: regex, access: true, text: Allows the origins that match this expression instead.}
          cors-methods: {form: names, text: The allowed methods. The default is all.}
          cors-headers: {form: names, text: The allowed request headers. The default is all.}
          cors-expose: {form: names, text: The response headers that scripts may read.}
          cors-credentials: {form: boolean, text: Allows requests with credentials.}
          cors-max-age: {form: duration, text: How long a browser may cache the preflight response.}
          # Limits
          max-body-size: {form: size, text: "Rejects larger request bodies with 413. `0` is unlimited."}
          rate-limit: {form: rates, text: "Limits the requests of each client address, per Ingress and HAProxy pod. By default, a period's requests may all come at once."}
          connection-limit: {form: integer, max: 1000000, text: "Limits the requests in progress of each client address, per Ingress and HAProxy pod."}
          limit-status: {form: integer, min: 400, max: 599, text: The status for requests over a limit. The default is 429.}
          limit-exempt: {form: networks, text: The clients to which the rate and connection limits do not apply.}
          bandwidth-limit: {form: size, max: 1073741824, text: Limits each response to this many bytes per second.}
          # Access control
          allow-list: {form: networks, access: true, text: Rejects all other clients with 403.}
          deny-list: {form: networks, access: true, text: Rejects these clients with 403.}
          basic-auth-secret: {form: secret, access: true, text: Requires a user name and password from this Secret.}
          basic-auth-format: {values: {htpasswd: htpasswd, map: map}, access: true, text: "`htpasswd` (the default) reads a password file from the key `auth`. `map` reads one key for each user."}
          basic-auth-realm: {form: text, text: The realm in the password prompt.}
          auth-url: {form: url, access: true, text: "Sends each request's headers to this URL. 2xx allows the request, 401 and 403 deny it, and any other result gives 500."}
          auth-method: {values: &methods {get: GET, head: HEAD, post: POST, put: PUT, patch: PATCH, delete: DELETE, options: OPTIONS}, access: true, text: The method of the authentication request. The default is GET.}
          auth-signin: {form: location, text: Redirects to this URL after a 401 from the authentication service.}
          auth-signin-parameter: {pattern: "[A-Za-z0-9._~-]{1,64}", expected: a query parameter name, text: The query parameter of `auth-signin` that gets the original URL. The default is `rd`.}
          auth-request-headers: {form: headers, access: true, text: Sets headers of the authentication request.}
          auth-response-headers: {form: names, access: true, text: Copies these headers from the authentication response to the request. The client's own are always removed.}
          auth-always-set-cookie: {form: boolean, text: "Passes the authentication service's cookies to the client even if the backend responds with an error."}
          default-auth: {form: boolean, access: true, text: "`false` exempts the Ingress from the `auth-url` in `default_annotations`. `true` closes it if there is none."}
          satisfy: {values: {all: all, any: any}, access: true, text: "With `any`, one of an allowed address, a password and `auth-url` is enough."}
          client-ca-secret: {form: secret, reload: true, access: true, text: Verifies client certificates (mTLS) with the Secret's `ca.crt`.}
          client-certificate: {values: {required: required, optional: optional, "off": "off"}, access: true, text: "Whether a client certificate is needed. The default is `required`, and a request without one gets 400."}
          client-subject-pattern: {form: regex, access: true, text: Rejects clients with 403 unless their certificate's subject matches this expression.}
          client-error-page: {form: location, text: Redirects clients without a required certificate to this URL.}
          client-pass-certificate: {form: boolean, text: "Sends the certificate to the backend as URL-encoded PEM, in `ssl-client-cert`."}
          # Backends
          response-timeout: {form: duration, min: 1, text: How long the backend may be silent during a request.}
          tunnel-timeout: {form: duration, min: 1, text: How long a WebSocket may be idle.}
          connect-timeout: {form: duration, min: 1, text: The timeout for connecting to the backend.}
          queue-timeout: {form: duration, min: 1, text: How long a request may wait for a server that is at `server-max-connections`.}
          retries: {form: integer, max: 100, reload: true, text: How often a failed request is repeated. The default is 3.}
          retry-on: {form: conditions, reload: true, text: "The failures after which an idempotent request is repeated."}
          hash-by: {form: template, text: "Selects the server by a consistent hash of this text, such as `$request_uri` or `$cookie_user`."}
          affinity-cookie: {form: name, text: Keeps a client on one server with a cookie of this name.}
          affinity-cookie-path: {pattern: "/[!-:<-~]{0,255}", expected: a path, text: The cookie's path. The default is `/`.}
          affinity-cookie-domain: {pattern: "\\.?[A-Za-z0-9.-]{1,253}", expected: a DNS name, text: The cookie's domain.}
          affinity-cookie-same-site: {values: {none: None, lax: Lax, strict: Strict}, text: The cookie's `SameSite` attribute.}
          affinity-cookie-max-age: {form: duration, max: 315360000000, text: "The cookie's lifetime. By default, it ends with the browser session."}
          affinity-cookie-secure: {form: boolean, text: "Sets the cookie's `Secure` attribute on HTTP too."}
          service-upstream: {form: boolean, text: Sends requests to the Service's cluster IP instead of its endpoints.}
          proxy-protocol: {values: {"off": "off", v1: v1, v2: v2, v2-ssl: v2-ssl, v2-ssl-cn: v2-ssl-cn}, text: Sends a PROXY protocol header to the backend.}
          server-max-connections: {form: integer, max: 1000000, text: "Limits the requests in progress on each server, per HAProxy pod. Further requests wait."}
          server-max-queue: {form: integer, max: 1000000, text: Limits the requests that wait for one particular server.}
          check-path: {pattern: "/[A-Za-z0-9._~/?=&+,:@-]{0,255}", expected: a path, reload: true, text: Checks the endpoints with GET requests for this path.}
          check-interval: {form: duration, min: 100, text: Enables health checks at this interval. The default is 2 s.}
          check-timeout: {form: duration, min: 1, reload: true, text: The timeout for the response to a health check.}
          check-port: {form: integer, min: 1, max: 65535, text: Enables health checks on this port.}
          check-rise: {form: integer, min: 1, max: 1000, text: The passed checks after which a server is up. The default is 2.}
          check-fall: {form: integer, min: 1, max: 1000, text: The failed checks after which a server is down. The default is 3.}
          fallback-service: {form: service, text: "Serves the requests while a backend has no ready endpoints, and the pages of `error-statuses`."}
          error-statuses: {form: statuses, text: Replaces backend responses that have these statuses with a page from `fallback-service`.}
          mirror-url: {form: url, text: "Sends a copy of each request to this URL, such as `http://test.shop.svc$request_uri`, and ignores the response."}
          mirror-host: {form: template, text: The `Host` header of the copies. The default is the host of `mirror-url`.}
          mirror-body: {form: boolean, text: "`false` sends the copies without a body."}
          # Canaries
          canary: {form: boolean, text: Makes this Ingress a canary for the one with the same host and path in its namespace.}
          canary-header: {form: name, text: "Selects the canary if this header is `always`, and the main backend if it is `never`."}
          canary-header-value: {form: text, text: Selects the canary if `canary-header` has this value instead.}
          canary-header-pattern: {form: regex, text: Selects the canary if `canary-header` matches this expression instead.}
          canary-cookie: {form: name, text: "Selects the canary if this cookie is `always`, and the main backend if it is `never`."}
          canary-weight: {form: integer, max: 1000000000, text: The canary's share of the remaining requests.}
          canary-weight-total: {form: integer, max: 1000000000, text: "The weight of all requests. The default and the minimum is 100."}
  extraContextSchema:
    default_annotations:
      description: Annotations of any loaded library that apply to every Ingress, unless it sets the same option itself.
      type: object
      additionalProperties: {type: string}
    shared_secrets:
      description: The Secrets that annotations in other namespaces may use, as `NAMESPACE/NAME`, `NAMESPACE/*` or `*`.
      type: array
      items: &shared {type: string, pattern: "^(?:\\*|[a-z0-9-]+/(?:\\*|[a-z0-9.-]+))$"}
    shared_services:
      description: The Services that annotations in other namespaces may use, as `NAMESPACE/NAME`, `NAMESPACE/*` or `*`.
      type: array
      items: *shared
    annotation_forms:
      description: The forms of annotation values, each with the text that errors and the reference show.
      type: object
      additionalProperties: {type: object, required: [expected], properties: {expected: {type: string}}}
    annotation_vocabularies:
      description: The tables of annotations by library. The [annotation reference](annotations.md) shows them.
      type: object
      additionalProperties:
        type: object
        required: [rank, prefixes, keys]
        properties:
          rank: {type: integer}
          prefixes: {type: array, minItems: 1, items: {type: string, pattern: "/$"}}
          fallback_prefixes: {description: "Prefixes that yield to the same name under `prefixes`. `/` stands for no prefix.", type: array, items: {type: string, pattern: "/$"}}
          defaults: {type: object, x-kubernetes-preserve-unknown-fields: true}
          finish: {type: string}
          keys:
            type: object
            additionalProperties:
              type: object
              required: [text]
              properties:
                text: {type: string}
                class: {type: string, enum: [supported, approximated, no-effect, unsupported]}
                difference: {type: string}
                option: {type: string}
                form: {type: string}
                values: {type: object, x-kubernetes-preserve-unknown-fields: true}
                pattern: {type: string}
                expected: {type: string}
                min: {type: integer}
                max: {type: integer}
                harmless: {type: array, items: {type: string}}
                access: {type: boolean}
                basic: {type: boolean}
                reload: {type: boolean}
                service: {x-kubernetes-preserve-unknown-fields: true}
  templateSnippets:
    global/01-annotations:
      template: |
        {% if affinity_cookie_key is undefined or ingress_controller is undefined or hook("annotation-parts") | split | list | length < 4 %}
          {{ fail("the library annotations needs the libraries ingress, routing, route-policies, route-access, route-rules and annotation-routes",
              hint="add them to spec.libraryRefs, or refer to annotations with bundled: true") }}
        {% endif %}
    # Reads all annotations before any route is rendered, because canaries and client CAs concern other Ingresses too.
    units/40-annotations:
      template: |
        {% set result = namespace() %}
        {% with source = default_annotations or {}, origin = "defaults", namespace_name = installation.namespace, item = {} %}
          {% include "annotations-read" %}
        {% endwith %}
        {% set unknown = (default_annotations or {}) | reject("in", result.read) | list %}
        {% if unknown or result.closed or result.failed %}
          {{ fail("spec.extraContext.default_annotations has keys that are unknown, unsupported or invalid: "
              ~ (result.failed + unknown) | unique | join(", "), hint="fix or remove them; docs/reference/annotations.md lists the forms") }}
        {% endif %}
        {{ emit("annotation-defaults", value=result.options) }}
        {% from "ingress-classes" import each_ingress %}
        {{ each_ingress("annotations-reader", none if annotation_vocabularies | length > 1 or default_annotations else "metadata.annotations") }}
    # The routes of Gateways get the access control of `default_annotations`. Client certificates need a listener's own validation.
    units/41-default-access:
      template: |
        {% if gateway_controller is defined and default_annotations %}
        {{ render_each("_default-access", [{"default_auth": true}, {"default_auth": false}]) }}
        {% endif %}
    _default-access:
      template: |
        {% set namespace_name, hosts, given = installation.namespace, ["route"], collected("annotation-defaults") | first %}
        {% set selected = namespace(options={}) %}
        {% for name, value in given | items if name | regex_match("^(?:allow|deny)-list$|^(?:server|location)-block$|^satisfy$|^basic-auth-|^client-address-header$")
            or item.default_auth and name is startingwith("auth-") %}
          {% set selected.options = dict(selected.options, **{name: value}) %}
        {% endfor %}
        {% set options = selected.options %}
        {% from "annotated-references" import permit, read_secret, read_client_ca, share_service, locate %}
        {% set shared = namespace(closed="client-ca-secret" in given and given.get("client-certificate") != "off", policy={}, backends=[], request=[]) %}
        {% include "annotated-access" %}
        {{ emit("default-access", key=item.default_auth | string | lower, value={"closed": shared.closed | bool,
            "needs_host": shared.policy | dig("auth", "destination", "name") == "$host", "backends": shared.backends | select | list,
            "policy": shared.policy if options | map("regex_match", "-list$|-block$|-secret$|-url$") | select | list else {}}) }}
    annotations-reader:
      template: |
        {% set namespace_name = item.metadata.namespace %}
        {% set result = namespace() %}
        {% with source = item | dig("metadata", "annotations") or {}, origin = "ingress" %}
          {% include "annotations-read" %}
        {% endwith %}
        {% include "annotations-merge" %}
        {{ emit("ingress-options", key=[namespace_name, item.metadata.name], value=result.summary) }}
        {% if result.summary.options is not none %}
          {% include "annotated-host-facts" %}
        {% endif %}
    # Lays the options in `result` over the defaults, and sets `result.summary`. Its options are none for a plain Ingress.
    annotations-merge:
      template: |
        {% set given = collected("annotation-defaults") | first %}
        {% set foreign = annotation_vocabularies.values() | selectattr("rank") | sort(attribute="rank") | list %}
        {% set merged = namespace(options=(result.vocabulary or (foreign[0] if foreign else {})) | dig("defaults") or {}) %}
        {# The operator's settings win over the defaults of another controller. #}
        {% if https_redirect %}
          {% set merged.options = dict(merged.options, **{"https-redirect": true}) %}
        {% endif %}
        {% if hsts %}
          {% set merged.options = dict(merged.options, hsts=hsts) %}
        {% endif %}
        {% set has_own_auth = result.options.get("default-auth") is false or "auth-url" in result.options %}
        {% for name, value in given | items if not (has_own_auth and name is startingwith("auth-")) %}
          {% set merged.options = dict(merged.options, **{name: value}) %}
        {% endfor %}
        {# The default authentication still sets its headers, so a client's own must still be removed. #}
        {% if not has_own_auth and "auth-response-headers" in result.options and "auth-response-headers" in given %}
          {% set names = (given["auth-response-headers"] + result.options["auth-response-headers"]) | unique | list %}
          {% set result.options = dict(result.options, **{"auth-response-headers": names}) %}
        {% endif %}
        {% set is_plain = not (foreign or given or result.extended) %}
        {% set result.summary = {"options": none if is_plain else dict(merged.options, **result.options), "closed": result.closed,
            "handled": result.handled, "own": result.options | list} %}
    # Parses the annotations in `source` into `result`. `origin` is `ingress`, `defaults`, or the name of a Service whose keys
    # `service_keys` have been laid over those of the Ingress.
    annotations-read:
      template: |
        {% set result.options, result.handled, result.read, result.failed = {}, [], [], [] %}
        {% set result.closed, result.extended, result.vocabulary = false, false, none %}
        {% set found = namespace(keys=[], prefixes=[], unprefixed=[], ignored=[], fallback=none, known=0) %}
        {% set vocabularies = annotation_vocabularies.values() | sort(attribute="rank") | list if source else [] %}
        {% for vocabulary in vocabularies %}
          {% set found.prefixes = found.prefixes + vocabulary.prefixes %}
          {% set found.unprefixed = found.unprefixed + ([vocabulary["keys"]] if "/" in (vocabulary | dig("fallback_prefixes") or []) else []) %}
        {% endfor %}
        {% set claimed = hook("handled-annotations") | split | list if source and origin != "defaults" else [] %}
        {% for full in source | sort if full not in claimed and ("/" in full or found.unprefixed | map("dig", full) | select | list) %}
          {% set prefix, name = full.rpartition("/")[0] ~ "/", full.rpartition("/")[2] %}
          {% if prefix not in ["ingress.kubernetes.io/", "/"] or not found.prefixes | map("replace", "/", "/" ~ name) | select("in", source) | list %}
            {% set found.keys = found.keys + [[full, prefix, name]] %}
          {% else %}
            {% set result.handled, found.ignored = result.handled + [full], found.ignored + [full] %}
          {% endif %}
        {% endfor %}
        {# Two controllers share the old prefix. Its keys go to the one that knows most of them. #}
        {% for vocabulary in vocabularies if vocabulary | dig("fallback_prefixes") %}
          {% set known = found.keys | selectattr("1", "in", vocabulary.fallback_prefixes) | rejectattr("1", "eq", "/")
              | selectattr("2", "in", vocabulary["keys"]) | list %}
          {% if known | length > found.known %}
            {% set found.fallback, found.known = vocabulary.rank, known | length %}
          {% endif %}
        {% endfor %}
        {% for vocabulary in vocabularies | reverse %}
          {% set read = namespace(options={}, closed=false, used=false) %}
          {% set fallbacks = vocabulary | dig("fallback_prefixes") or [] %}
          {% set prefixes = vocabulary.prefixes + (fallbacks if vocabulary.rank == found.fallback else fallbacks | select("eq", "/") | list) %}
          {% for full, prefix, name in found.keys if prefix in prefixes %}
            {% set key, text = vocabulary["keys"] | dig(name), source[full] | string | trim %}
            {% set class = key | dig("class") %}
            {% set of_service = origin not in ["ingress", "defaults"] and full in service_keys %}
            {% set reports = origin == "ingress" or of_service %}
            {% set label = "annotation " ~ full ~ (" of Service " ~ namespace_name ~ "/" ~ origin[8:] if of_service else "") %}
            {% if key is not none %}
              {% set result.handled, read.used = result.handled + [full], true %}
            {% endif %}
            {% if key is none %}
              {# The library `ingress` reports unknown native keys, and closes the routes for a misplaced restriction. #}
              {% if vocabulary.rank and not name | regex_match("snippet$|^config-|list|^o?auth|^client-ca$") %}
                {% set result.handled, found.ignored = result.handled + [full], found.ignored + [full] %}
              {% endif %}
            {% elif not text and (vocabulary.rank or not key | dig("access")) or text | lower in (key | dig("harmless") or []) %}
              {% set result.read = result.read + [full] %}
            {% elif class == "no-effect" or key | dig("service") == "only" and not of_service %}
              {% set result.read, found.ignored = result.read + [full], found.ignored + [full] %}
            {% elif class == "unsupported" %}
              {% set closes = key | dig("access") and unenforced_access_control == "close" %}
              {% set read.closed = read.closed or closes %}
              {% if reports %}
                {{ warn(label ~ " is not supported" ~ (", and it may restrict access" if key | dig("access") else ""),
                    reason="UnsupportedAnnotation", severity="error" if closes and not of_service else "warning", hint=key.text) }}
              {% endif %}
            {% else %}
              {% set out = namespace(value=none) %}
              {% if "values" in key %}
                {% set out.value = key["values"] | dig(text | lower) %}
              {% elif "pattern" in key %}
                {% set out.value = text if text | regex_match("^(?:" ~ key.pattern ~ ")$") else none %}
              {% elif text and text | length <= 32768 %}
                {% with %}{% include "annotation-form/" ~ key.form %}{% endwith %}
              {% endif %}
              {% set least, most = key | dig("min") or 0, key | dig("max") or (2147483647 if key | dig("form") != "size" else 2 ** 60) %}
              {% set in_range = out.value is not integer or "form" not in key or least <= out.value and out.value <= most %}
              {% if out.value is not none and in_range %}
                {% set read.options = dict(read.options, **{key | dig("option") or name: out.value}) %}
                {% set result.read, result.extended = result.read + [full], result.extended or not key | dig("basic") or name | regex_match("^backend-(?:protocol|c|server)") %}
              {% else %}
                {% set read.closed, result.failed = read.closed or key | dig("access"), result.failed + [full] %}
                {% if reports and not key | dig("basic") %}
                  {% set expected = key["values"] | sort | join(", ") if "values" in key else key | dig("expected") or annotation_forms[key.form].expected %}
                  {% set unit = " ms" if key | dig("form") in ["duration", "seconds", "haproxy-time"] else "" %}
                  {{ warn(label ~ " has the invalid value `" ~ (text | regex_replace("//[^/]*@|(?i:authorization:).*", "***"))[:200] ~ "`; expected " ~ ("one of " if "values" in key else "") ~ expected
                      ~ ("" if in_range else ", from " ~ least ~ " to " ~ most ~ unit), reason="InvalidValue",
                      severity="warning" if of_service else "error", hint="fix or remove the annotation") }}
                {% endif %}
              {% endif %}
            {% endif %}
          {% endfor %}
          {% if read.used %}
            {% if vocabulary | dig("finish") %}
              {% with %}{% include vocabulary.finish %}{% endwith %}
            {% endif %}
            {% if "deny-list" in result.options and "deny-list" in read.options %}
              {% set read.options = dict(read.options, **{"deny-list": (result.options["deny-list"] + read.options["deny-list"]) | unique | list}) %}
            {% endif %}
            {% for name in ["allow-list", "auth-url", "basic-auth-secret", "client-ca-secret", "client-subject-pattern"]
                if origin == "ingress" and name in result.options and name in read.options and result.options[name] != read.options[name] %}
              {{ warn("annotations of two controllers set " ~ name ~ " differently, and only the one under " ~ vocabulary.prefixes[0] ~ " applies",
                  reason="IgnoredAnnotation", hint="remove one of them") }}
            {% endfor %}
            {% set result.options, result.closed = dict(result.options, **read.options), result.closed or read.closed == true %}
            {% set result.vocabulary = vocabulary if vocabulary.rank else result.vocabulary %}
          {% endif %}
        {% endfor %}
        {% for keys in found.ignored | sort | batch(12) if origin == "ingress" %}
          {{ warn("annotations without effect: " ~ keys | join(", "), reason="IgnoredAnnotation",
              hint="remove them; docs/reference/annotations.md gives the reasons") }}
        {% endfor %}
    # Each form reads `text` and sets `out.value`, or leaves it none if the text is invalid.
    annotation-form/boolean:
      template: |
        {% set out.value = {"1": true, "t": true, "true": true, "0": false, "f": false, "false": false} | dig(text | lower) %}
    annotation-form/integer:
      template: |
        {% set out.value = text | int if text | regex_match("^[0-9]{1,15}$") else none %}
    annotation-form/size:
      template: |
        {% if text | regex_match("^[0-9]{1,15}[kKmMgG]?$") %}
          {% set out.value = text | regex_search("^[0-9]+") | int * ({"k": 1024, "m": 1024 ** 2, "g": 1024 ** 3} | dig(text[-1] | lower) or 1) %}
        {% endif %}
    annotation-form/duration:
      template: |
        {% if text | regex_match("^[0-9]{1,10}(?:ms|s|m|h|d)$") %}
          {% set out.value = text | regex_search("^[0-9]+") | int
              * {"ms": 1, "s": 1000, "m": 60000, "h": 3600000, "d": 86400000}[text | regex_search("[a-z]+")] %}
        {% endif %}
    annotation-form/seconds:
      template: |
        {% set out.value = text | int * 1000 if text | regex_match("^[0-9]{1,10}$") else none %}
    annotation-form/haproxy-time:
      template: |
        {% set text = text ~ "ms" if text.isdigit() else text %}
        {% include "annotation-form/duration" %}
    annotation-form/name:
      template: |
        {% set out.value = text if text | regex_match("^[A-Za-z0-9!#%&'*+.^_`|~-]{1,128}$") else none %}
    annotation-form/names:
      template: |
        {% set names = text | regex_split("[,\\s]+") | select | list %}
        {% if names and names | length <= 100 and names | map("regex_match", "^[A-Za-z0-9*._-]{1,128}$") | min %}
          {% set out.value = names %}
        {% endif %}
    annotation-form/networks:
      template: |
        {% set networks = text | lower | regex_split("[,\\s]+") | select | list %}
        {% set v4 = "(?:(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\\.){3}(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" %}
        {% set group = "[0-9a-f]{1,4}" %}
        {% set v6 = "(?:G:){7}G|(?:G(?::G){0,6})?::(?:G(?::G){0,6})?" | replace("G", group) %}
        {% set network = "^(?:" ~ v4 ~ "(?:/(?:3[0-2]|[12]?[0-9]))?|(?:" ~ v6 ~ ")(?:/(?:12[0-8]|1[01][0-9]|[1-9]?[0-9]))?)$" %}
        {# `::` must stand for at least one group. #}
        {% if networks and networks | map("regex_match", network) | min
            and not networks | map("regex_search", ".*::.*") | select | map("regex_match", "^:*(?:[0-9a-f]+:+){7}[0-9a-f]") | select | list %}
          {% set out.value = networks %}
        {% endif %}
    annotation-form/statuses:
      template: |
        {% if text | regex_match("^[45][0-9][0-9](?:\\s*,\\s*[45][0-9][0-9]){0,199}$") %}
          {% set out.value = text | regex_findall("[0-9]+") | map("int") | list %}
        {% endif %}
    annotation-form/conditions:
      template: |
        {% set names = text | regex_split("[,\\s]+") | select | unique | list %}
        {% if names == ["none"] or names and names | map("regex_match", "^(?:conn-failure|(?:empty|junk)-response|response-timeout|40[34]|429|50[0234])$") | min %}
          {% set out.value = names %}
        {% endif %}
    annotation-form/hosts:
      template: |
        {% set hosts = text | lower | split(",") | map("trim") | select | unique | list %}
        {% set label = "[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?" %}
        {% if hosts and hosts | length <= 100 and hosts | map("length") | max <= 253
            and hosts | map("regex_match", "^(?:\\*\\.)?(?:" ~ label ~ "\\.)*" ~ label ~ "$") | min %}
          {% set out.value = hosts %}
        {% endif %}
    annotation-form/origins:
      template: |
        {% set origins = text | lower | regex_split("[,\\s]+") | select | list %}
        {% if origins and origins | map("regex_match", "^(?:\\*|null|[a-z][a-z0-9+.-]*://(?:\\*\\.)?[a-z0-9._-]+(?::[0-9]{1,5})?/?)$") | min %}
          {% set out.value = origins | map("regex_replace", "/$", "") | list %}
        {% endif %}
    annotation-form/text:
      template: |
        {% set out.value = text if text | length <= 1024 and not text | regex_match("[\\x00-\\x1f\\x7f]") else none %}
    annotation-form/lines:
      template: |
        {% set out.value = text %}
    annotation-form/template:
      template: |
        {% set known = "(?:[$0-9]|(?:(?:best_)?(?:http_)?host|server_(?:name|port|protocol)|(?:pass_access_)?scheme|https|args|query_string|is_args"
            ~ "|(?:(?:escaped_)?request_|document_)?uri|request_method|(?:binary_)?remote_addr|remote_user|proxy_add_x_forwarded_for|req(?:uest)?_id"
            ~ "|content_(?:type|length)|namespace|ingress_name|ssl_(?:protocol|cipher)|(?:http|cookie|arg)_[a-z0-9_]+"
            ~ "|ssl_client_(?:verify|[si]_dn|s_dn_cn|serial|fingerprint|escaped_cert|der))(?-u:\\b))" %}
        {% if text | length <= 4096 and not text | regex_match("[\\x00-\\x1f\\x7f]")
            and "$" not in text | regex_replace("(?i)\\$(?:" ~ known ~ "|\\{" ~ known ~ "\\})", "") %}
          {% set out.value = text %}
        {% endif %}
    annotation-form/url:
      template: |
        {% if text | regex_match("^(?:https?|\\$scheme)://[^\\s/]\\S*$") %}
          {% include "annotation-form/template" %}
        {% endif %}
    annotation-form/location:
      template: |
        {% if text | regex_match("^(?:https?://[^\\s/]|[/$])\\S*$") %}
          {% include "annotation-form/template" %}
        {% endif %}
    # HAProxy matches with PCRE. Its lookaround and backreferences are replaced before the rest of the syntax is checked.
    annotation-form/regex:
      template: |
        {% set plain = text | regex_replace("\\\\\\\\", "x") | regex_replace("\\(\\?(?:<?[=!]|>)", "(?:") | regex_replace("\\\\[1-9hZ]", "x") %}
        {% set bare = text | regex_replace("\\\\[^1-9]", "x") %}
        {% if text | length <= 512 and not bare | regex_match("\\(\\?<[=!][^)]*[*+?{(]")
            and (bare | regex_findall("\\\\([1-9])") | map("int") | list + [0]) | max <= bare | regex_findall("\\((?:[^?]|\\?P?<[a-z])") | length
            and not text | regex_match("[\\x00-\\x1f\\x7f]") and plain | regex_syntax_error is none %}
          {% set out.value = text %}
        {% endif %}
    annotation-form/replacements:
      template: |
        {% set lines = namespace(all=text.splitlines() | map("split") | map("list") | select | list, valid=true) %}
        {% for words in lines.all %}
          {% for form in ["regex", "template"] %}
            {% set text, out.value = words | dig(loop.index0) or "", none %}
            {% include "annotation-form/" ~ form %}
            {% set lines.valid = lines.valid and words | length == 2 and out.value is not none %}
          {% endfor %}
        {% endfor %}
        {% set out.value = lines.all if lines.valid and lines.all | length <= 20 else none %}
    # The headers that frame a message belong to HAProxy.
    annotation-form/headers:
      template: |
        {% set headers = namespace(all=[], valid=true) %}
        {% for line in text.splitlines() if line | trim %}
          {% set name, separator, text = line.partition(":") | map("trim") | list %}
          {% set out.value = none %}
          {% include "annotation-form/template" %}
          {% set headers.valid = headers.valid and separator and out.value is not none and name | regex_match("^[A-Za-z0-9._-]{1,128}$")
              and name | lower not in ["content-length", "transfer-encoding", "connection", "upgrade"] %}
          {% set headers.all = headers.all + [[name, text]] %}
        {% endfor %}
        {% set out.value = headers.all | list if headers.valid and headers.all | length <= 100 else none %}
    annotation-form/rates:
      template: |
        {% set rates = namespace(all=[], valid=true) %}
        {% for rate in text.split(",") | map("trim") %}
          {% if rate | regex_match("^[1-9][0-9]{0,5}/[1-9][0-9]{0,3}[smh](?: burst [1-9][0-9]{0,5})?$") %}
            {% set numbers = rate | regex_findall("[0-9]+") | map("int") | list %}
            {% set period = numbers[1] * {"s": 1000, "m": 60000, "h": 3600000}[rate | regex_search("[smh]")] %}
            {% set rates.all = rates.all + [[numbers[0], period, (numbers | dig(2) or numbers[0]) - 1]] %}
          {% else %}
            {% set rates.valid = false %}
          {% endif %}
        {% endfor %}
        {% set out.value = rates.all | list if rates.valid and rates.all | length <= 4 else none %}
    annotation-form/secret:
      template: |
        {% if text | regex_match("^(?:[a-z0-9-]{1,63}/)?[a-z0-9][a-z0-9.-]{0,252}$") %}
          {% set out.value = text if "/" in text else namespace_name ~ "/" ~ text %}
        {% endif %}
    annotation-form/service:
      template: |
        {% if text | regex_match("^(?:[a-z0-9-]{1,63}/)?[a-z0-9-]{1,63}(?::[a-z0-9-]{1,15})?$") %}
          {% set out.value = text if "/" in text else namespace_name ~ "/" ~ text %}
        {% endif %}
    # Gives a map of options. The hashing algorithms become `hash-by`, so that no parameter reaches haproxy.cfg.
    annotation-form/haproxy-balance:
      template: |
        {% set header = text | regex_search("^hdr\\(([A-Za-z0-9_-]{1,64})\\)(?: +use_domain_only)?$") %}
        {% set parameter = text | regex_search("^url_param +([A-Za-z0-9_]{1,64})(?: +check_post(?: +[0-9]+)?)?$") %}
        {% if text | regex_match("^(?:roundrobin|static-rr|leastconn|first|random(?:\\([0-9]+\\))?)$") %}
          {% set out.value = {"load-balance": text.split("(")[0] | replace("static-rr", "roundrobin")} %}
        {% elif text == "source" %}
          {% set out.value = {"hash-by": "$remote_addr"} %}
        {% elif text | regex_match("^uri(?: +(?:path-only|whole|(?:len|depth) +[0-9]+))*$") %}
          {% set out.value = {"hash-by": "$request_uri" if "whole" in text else "$uri"} %}
        {% elif header %}
          {% set out.value = {"hash-by": "$http_" ~ (header | lower | replace("-", "_"))} %}
        {% elif parameter %}
          {% set out.value = {"hash-by": "$arg_" ~ (parameter | lower)} %}
        {% endif %}
    # Translates a HAProxy log format into a text with variables.
    annotation-form/haproxy-format:
      template: |
        {% set fetches = {
          "%%": "%", "%ci": "${remote_addr}", "%[src]": "${remote_addr}", "%[dst_port]": "${server_port}",
          "%[method]": "${request_method}", "%[path]": "${uri}", "%[query]": "${args}", "%[pathq]": "${request_uri}",
          "%[url]": "${request_uri}", "%[capture.req.uri]": "${request_uri}", "%[pathq,url_enc]": "${escaped_request_uri}",
          "%ID": "${request_id}", "%[unique-id]": "${request_id}", "%[ssl_fc,iif(https,http)]": "${scheme}"} %}
        {% set converted = namespace(text="", valid=text | length <= 1024 and not text | regex_match("[\\x00-\\x1f\\x7f]")) %}
        {% for part in text | regex_findall("%\\[[^\\]]*\\]|%%|%[A-Za-z]*|[^%]+") %}
          {% set header = part | regex_search("^%\\[(?:hdr|req\\.f?hdr)\\(([A-Za-z0-9-]{1,64})\\)\\]$") %}
          {% if not part.startswith("%") %}
            {% set converted.text = converted.text ~ (part | replace("$", "$$")) %}
          {% elif part in fetches %}
            {% set converted.text = converted.text ~ fetches[part] %}
          {% elif header %}
            {% set converted.text = converted.text ~ "${http_" ~ (header | lower | replace("-", "_")) ~ "}" %}
          {% else %}
            {% set converted.valid = false %}
          {% endif %}
        {% endfor %}
        {% set out.value = converted.text if converted.valid else none %}
    # Reads lines of a name and a log format, which may be quoted.
    annotation-form/haproxy-headers:
      template: |
        {% set found = namespace(lines=[], valid=true) %}
        {% for line in text | lines | map("trim") | select %}
          {% set name = line | regex_search("^([^\\s:]+)[\\s:]") %}
          {% set value = line | regex_replace("^[^\\s:]+\\s*:?\\s*", "") %}
          {% set text = value[1:-1] | replace('\\"', '"') if value | regex_match('^".*"$') else value %}
          {% include "annotation-form/haproxy-format" %}
          {% set found.valid = found.valid and name is not none and out.value is not none %}
          {% set found.lines = found.lines + [name ~ ": " ~ out.value] if found.valid else [] %}
        {% endfor %}
        {% set out.value = none %}
        {% if found.valid %}
          {% set text = found.lines | join("\n") %}
          {% include "annotation-form/headers" %}
        {% endif %}
