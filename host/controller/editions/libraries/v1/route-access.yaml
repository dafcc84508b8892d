# The part of the library `annotations` for address lists, authentication, client certificates and rate limits.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-access
spec:
  revision: "1"
  templateSnippets:
    annotation-parts/route-access: {template: route-access}
    # Adds the access control to `shared.policy`, or sets `shared.closed`.
    annotated-access:
      template: |
        {% set out, lists = namespace(), namespace(rules=[]) %}
        {% for action in ["deny", "allow"] if options.get(action ~ "-list") %}
          {% set lists.rules = lists.rules + [[action, options[action ~ "-list"] | join(",")]] + ([["deny", "all"]] if action == "allow" else []) %}
        {% endfor %}
        {% set shared.policy = {"addresses": lists.rules | list, "satisfy_any": options.get("satisfy") == "any",
            "address_header": options.get("client-address-header"), "server": options.get("server-block"), "location": options.get("location-block")} %}
        {% for option in ["backend-ca-secret", "backend-client-secret"] if "/" in options.get(option, "") %}
          {{ permit(out, "Secret", options[option], option) }}
          {% set shared.closed = shared.closed or not out.permitted %}
        {% endfor %}
        {% if "backend-directives" in options %}
          {% set accepted %}
            {% call try_part(field="the annotation with HAProxy directives") %}
              {% if untrusted_tenants %}
                {{ fail("the setting untrusted_tenants does not allow HAProxy directives", hint="remove the annotation") }}
              {% endif %}
              {{ options["backend-directives"] | raw is string }}
            {% endcall %}
          {% endset %}
          {% set shared.directives = accepted | trim != "" %}
          {% set shared.closed = shared.closed or not shared.directives and unenforced_access_control == "close"
              and options["backend-directives"] | regex_match("\\b(?:deny|reject|tarpit|silent-drop|auth|return|redirect|lua)\\b") %}
        {% endif %}
        {% if "basic-auth-secret" in options %}
          {% include "annotated-passwords" %}
        {% endif %}

        {% if "auth-url" in options %}
          {% if "auth-service" in options %}
            {% set out.given = options["auth-service"] %}
            {{ share_service(out, options["auth-service"], "auth-service", options["auth-url"] | regex_search("^https?") or "http") }}
            {% set out.destination = {"host": options["auth-url"] | regex_search("://([^/?]*)"), "backend": out.backend,
                "path": options["auth-url"] | regex_replace("^[^/]*//[^/?]*", "")} if out.backend else none %}
          {% else %}
            {{ locate(out, "auth-url", options["auth-url"], hosts) }}
          {% endif %}
          {% set signin, parameter = options.get("auth-signin"), options.get("auth-signin-parameter", "rd") %}
          {% if signin and parameter and not signin | regex_match("[?&]" ~ parameter | replace(".", "\\.") ~ "=") %}
            {% set signin = signin ~ ("&" if "?" in signin else "?") ~ parameter ~ "=$scheme://$http_host$escaped_request_uri" %}
          {% endif %}
          {% set shared.policy = dict(shared.policy, auth={"destination": out.destination, "method": options.get("auth-method"), "signin": signin,
              "copy": options.get("auth-response-headers"), "request": options.get("auth-request-headers"), "block": options.get("auth-block"),
              "always_set_cookie": options.get("auth-always-set-cookie"), "redirects": options.get("auth-redirects"),
              "fail_any": options.get("auth-fail-any"), "exempt": options.get("auth-exempt-path")}) %}
          {% set shared.closed = shared.closed or out.destination is none %}
          {% set shared.backends = shared.backends + [out.backend] %}
        {% elif options.get("default-auth") and unenforced_access_control == "close" %}
          {% set shared.closed = true %}
          {{ warn("the Ingress asks for the default authentication, but there is none", reason="UnresolvedReference",
              hint="set an auth-url in the setting default_annotations, or remove the annotation") }}
        {% endif %}

        {% set mode = options.get("client-certificate", "required" if "client-ca-secret" in options or "client-subject-pattern" in options else "off") %}
        {% if mode != "off" and "client-ca-secret" not in options %}
          {% set shared.closed = true %}
          {{ warn("the Ingress asks for client certificates, but names no CA", reason="InvalidValue", severity="error",
              hint="add the annotation for the CA's Secret") }}
        {% elif mode != "off" %}
          {% set out = namespace() %}
          {{ read_client_ca(out, options["client-ca-secret"]) }}
          {% set shared.closed = shared.closed or not out.ca %}
          {% for host in hosts if out.ca %}
            {% set used = collected("ingress-hosts", namespace_name, host) | map("dig", "ca") | select | first | default(none) %}
            {% if used != options["client-ca-secret"] %}
              {% set shared.closed = true %}
              {{ warn("host " ~ host ~ " already verifies clients with Secret " ~ used if used else "client certificates need a host in every rule",
                  reason="RouteConflict" if used else "InvalidValue", severity="error", hint="use one CA for each host") }}
            {% endif %}
          {% endfor %}
          {% set shared.policy = dict(shared.policy, certificate={"ca": options["client-ca-secret"], "required": mode == "required",
              "error_page": options.get("client-error-page"), "subject": options.get("client-subject-pattern")}) %}
          {% set shared.request = [["ssl-client-verify", "$ssl_client_verify"], ["ssl-client-subject-dn", "$ssl_client_s_dn"],
              ["ssl-client-issuer-dn", "$ssl_client_i_dn"], ["ssl-client-cert", "$ssl_client_escaped_cert" if options.get("client-pass-certificate") else ""]] %}
          {% if shared.policy.get("auth") %}
            {% set auth = shared.policy.auth %}
            {% set shared.policy = dict(shared.policy, auth=dict(auth, request=(shared.request + (auth.request or [])) | list)) %}
          {% endif %}
        {% endif %}
    # Without a current agent, HAProxy computes each crypt(3) hash whenever it loads, so their total cost is limited.
    annotated-passwords:
      template: |
        {% set reference, format = options["basic-auth-secret"], options.get("basic-auth-format", "htpasswd") %}
        {% set owner = reference.partition("/")[0] %}
        {% set out = namespace() %}
        {{ read_secret(out, reference, "basic-auth-secret") }}
        {% set lines = (out.data | dig("auth") or "").splitlines() | map("trim") | select | reject("startingwith", "#") | list
            if format != "map" else (out.data or {}) | dictsort %}
        {% set users = namespace(all=lines[:1000] if format == "map" else [], seen=0, skipped=lines[1000:] | length, cost=0) %}
        {% for line in lines[:1000] if format != "map" %}
          {% set name, _, rest = line.partition(":") %}
          {% set users.all = users.all + [[name, "{PLAIN}" ~ rest[1:] if rest is startingwith(":") else rest.partition(":")[0]]] %}
        {% endfor %}
        {% for name, text in users.all | unique(attribute="0", case_sensitive=true) %}
          {% set hash = text | trim %}
          {% set cost = 2 ** (hash[4:6] | int) if hash | regex_match("^\\$2[aby]\\$(?:0[4-9]|1[0-2])\\$[./A-Za-z0-9]{53}$")
              else (hash | regex_search("rounds=([0-9]+)") or 5000) | int // 100
                if hash | regex_match("^\\$[56]\\$(?:rounds=(?:[1-9][0-9]{3,4}|[1-4][0-9]{5})\\$)?[./A-Za-z0-9]{0,16}\\$[./A-Za-z0-9]{43,86}$")
              else 512 if hash | regex_match("^\\$y\\$j[79]T\\$[./A-Za-z0-9]{1,86}\\$[./A-Za-z0-9]{43}$")
              else 1 if hash | regex_match("^[./A-Za-z0-9]{13}$")
              else 0 if hash | regex_match("^(?:\\$(?:apr)?1\\$[^$\\s]{0,8}\\$[./A-Za-z0-9]{22}|\\{S?SHA\\}[A-Za-z0-9+/=]{28,200}|\\{PLAIN\\}.{1,256})$")
              else none %}
          {% if cost is none or not name or name | length > 256 or users.cost + cost > 32768 %}
            {% set users.skipped = users.skipped + 1 %}
          {% else %}
            {% set users.seen, users.cost, digest = users.seen + 1, users.cost + cost, ((owner ~ hash) | sha256)[:32] %}
            {{ map_entry("credentials.map", key=[reference, ":", format, "|", name | url_encode], value=("{CRYPT}" ~ digest if cost else hash) | url_encode) }}
            {% if cost %}
              {{ emit("password-hashes", key=owner, value={"user": digest, "hash": hash, "cost": cost}) }}
            {% endif %}
          {% endif %}
        {% endfor %}
        {% if out.data is not none and (users.skipped or not users.seen) %}
          {{ warn("Secret " ~ reference ~ (" has users that cannot log in, because their hash is unknown or over a limit: " ~ users.skipped
              if users.skipped else " has no users" ~ ("" if format == "map" else " under the key auth")), reason="UnresolvedReference",
              hint="create the hashes with htpasswd; docs/annotations.md lists the formats and limits") }}
        {% endif %}
        {% set shared.closed = shared.closed or not users.seen %}
        {% set shared.policy = dict(shared.policy, basic={"secret": reference ~ ":" ~ format, "realm": options.get("basic-auth-realm", "")}) %}
    # The hashes that only crypt(3) can verify. Their user names are digests, which credentials.map refers to.
    units/61-passwords:
      template: |
        {% if collected_keys("password-hashes") %}
        userlist haptic-passwords
        {{ render_each("annotation-password", collected_keys("password-hashes")) }}
        {% endif %}
    annotation-password:
      template: |
        {% set total = namespace(cost=0) %}
        {% set by_agent = "@general/route-passwords.lua" in find_templates("HAPTIC_PASSWORD_SOCKET") %}
        {% for entry in collected("password-hashes", item[0]) | unique(attribute="user") %}
          {% set total.cost = total.cost + entry.cost %}
          {% if total.cost <= 32768 and by_agent and entry.hash is startingwith("$") %}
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
              reason="LimitExceeded", hint="use a lower cost, or auth-url; docs/annotations.md has the limit") }}
        {% endif %}
    # Declares the crt-list entries of the certificate `pem` for `hosts`. A host with a client CA requests a certificate but
    # does not require one, because its other Ingresses may need none.
    annotated-certificate:
      template: |
        {% from "annotated-references" import read_client_ca %}
        {# HAProxy prefers a wildcard's ECDSA certificate to a host's own RSA one, and with it the wildcard's CA. #}
        {% macro older_names(hosts) %}
          {% for host in hosts | select("startingwith", "*.") %}
            {% for other in (collected("ingress-ca-hosts", host) | rejectattr("namespace", "eq", namespace_name)
                | selectattr("created", "lt", state | dig("created") or "") | list)[:100 // hosts | length] %}
              !{{ other.host }}
            {% endfor %}
          {% endfor %}
        {% endmacro %}
        {% set names = namespace(all=hosts or certificate_names(pem), plain=[]) %}
        {% for host in (spec | dig("rules") or []) | map("dig", "host") | select
            if host | regex_replace("^[^.]*", "*") in names.all and collected("ingress-hosts", namespace_name, host) | selectattr("ca") | list %}
          {% set names.all = names.all + [host] %}
        {% endfor %}
        {% for extra, host in state.extra_hosts | items if host in names.all or host | regex_replace("^[^.]*", "*") in names.all %}
          {% set names.all = names.all + [extra] %}
        {% endfor %}
        {% for host in names.all | unique %}
          {% set reference = collected("ingress-hosts", namespace_name, host) | map("dig", "ca") | select | first | default(none) %}
          {% if reference %}
            {% set out, name = namespace(), reference | replace("/", "_") %}
            {{ read_client_ca(out, reference) }}
            {{ crt_list_entry("https.crtlist", pem, sni=[host] + older_names([host]) | split | list, options="verify optional ca-file " ~ ca_file(name ~ "_ca.pem", out.ca).strip()
                ~ (" crl-file " ~ crl_file(name ~ "_crl.pem", out.crl).strip() if out.crl else "")) }}
            {% set version = ((out.ca ~ (out.crl or "")) | sha256)[:16] %}
            {{ map_entry("client-cas.map", key=host, value=reference, guard=true) }}
            {{ map_entry("client-cas.map", key=[host, "|", certificate_fingerprint(pem)], value=reference, guard=true) }}
            {{ map_entry("client-ca-versions.map", key=reference, value=version, guard=true) }}
            {# Only a reload empties the session cache, so that valid clients verify their certificates again. #}
            {% set path = file("client-ca_" ~ name ~ ".version", version) %}
          {% else %}
            {% set names.plain = names.plain + [host] %}
          {% endif %}
        {% endfor %}
        {% if names.plain or not names.all %}
          {{ crt_list_entry("https.crtlist", pem, sni=names.plain + older_names(names.plain) | split | list) }}
        {% endif %}
    # A client CA needs a crt-list entry. Without a certificate of its own, a host uses that of its namespace or the default one.
    annotated-borrowed-certificates:
      template: |
        {% for host in hosts %}
          {% set found = namespace(own=false, secret=none) %}
          {% for other in [item] + resources.ingresses.fetch(namespace_name) if not found.secret %}
            {% for tls in other | dig("spec", "tls") or [] if tls | dig("secretName") and not found.secret %}
              {% set names = tls | dig("hosts") or (other | dig("spec", "rules") or []) | map("dig", "host") | list %}
              {% if host in names or host | regex_replace("^[^.]*", "*") in names %}
                {% set found.own, found.secret = found.own or other.metadata.name == item.metadata.name, found.secret or [namespace_name, tls.secretName] %}
              {% endif %}
            {% endfor %}
          {% endfor %}
          {% set source = found.secret or ([default_certificate.namespace, default_certificate.name] if default_certificate | dig("name") else none) %}
          {% set secret = resources.secrets.get_single(*source) if source and not found.own else none %}
          {% if secret %}
            {% call try_part(field="the certificate for host " ~ host) %}
              {% with visible = [state, namespace_name],
                  hosts = [host], spec = {}, pem = certificate(source | join("_") ~ ".pem",
                  secret | dig("stringData", "tls.crt") or ((secret | dig("data", "tls.crt") or "") | b64decode),
                  secret | dig("stringData", "tls.key") or ((secret | dig("data", "tls.key") or "") | b64decode), keep_last=true) %}
                {% include "annotated-certificate" %}
              {% endwith %}
            {% endcall %}
          {% elif not found.own %}
            {{ warn("host " ~ host ~ " cannot request client certificates, because it has no server certificate", reason="UnresolvedReference",
                hint="add the host to spec.tls, or set default_certificate; until then clients without a certificate are rejected") }}
          {% endif %}
        {% endfor %}
  files:
    route-passwords.lua:
      template: |
        -- Verifies passwords. The agent computes the slow crypt(3) hashes, and without one HAProxy's userlist does.
        local Request = require("haptic.request")
        local credentials = Map.new("maps/credentials.map", Map._str)

        local ALPHABET = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
        local MAX_PASSWORD_BYTES = 256
        -- Hashing blocks the thread, so each namespace gets at most this share of its time.
        local CPU_SHARE = 0.2
        local MAX_WAIT_MS = 3000
        local AGENT = os.getenv("HAPTIC_PASSWORD_SOCKET")
        local AGENT_TIMEOUT_SECONDS = 10
        -- The SHA blocks of about a third of a second. Each round hashes the password twice.
        local MAX_SHA_BLOCKS = 1000000

        local function md5_crypt(converters, password, magic, salt)
          local function md5(text) return converters:digest(text, "md5") end
          local length = password:len()
          local input = password .. magic .. salt .. md5(password .. salt .. password):rep(length // 16 + 1):sub(1, length)
          while length > 0 do
            input, length = input .. (length & 1 == 1 and "\0" or password:sub(1, 1)), length >> 1
          end
          local digest = md5(input)
          for round = 0, 999 do
            local middle = (round % 3 ~= 0 and salt or "") .. (round % 7 ~= 0 and password or "")
            digest = md5(round & 1 == 1 and password .. middle .. digest or digest .. middle .. password)
          end
          local text = magic .. salt .. "$"
          for _, group in ipairs({ "\1\7\13", "\2\8\14", "\3\9\15", "\4\10\16", "\5\11\6", "\12" }) do
            local bits = 0
            for index = 1, group:len() do bits = bits << 8 | digest:byte(group:byte(index)) end
            for shift = 0, group:len() * 6, 6 do
              local digit = (bits >> shift & 63) + 1
              text = text .. ALPHABET:sub(digit, digit)
            end
          end
          return text
        end

        local function is_password(txn, hash, password)
          local converters = txn.sc
          -- Digests are compared, so that the time reveals nothing about the stored text.
          local function equal(a, b) return converters:sha1("=" .. a) == converters:sha1("=" .. b) end
          local magic, salt = hash:match("^(%$a?p?r?1%$)([^$]*)%$")
          if magic then return equal(hash, md5_crypt(converters, password, magic, salt)) end
          local scheme, rest = hash:match("^[{](%u+)}(.*)$")
          if scheme == "PLAIN" then return equal(rest, password) end
          if scheme == "SHA" or scheme == "SSHA" then
            local bytes = converters:b64dec(rest)
            return equal(bytes:sub(1, 20), converters:sha1(password .. bytes:sub(21)))
          end
          local rounds = tonumber((credentials:lookup("crypt|" .. rest) or ""):match("rounds=(%d+)")) or 0
          assert(rounds * ((120 + 2 * password:len()) // 64) <= MAX_SHA_BLOCKS, "a password is too long for its hash's rounds")
          txn.http:req_set_header("authorization", "Basic " .. converters:base64(rest .. ":" .. password))
          local accepted = txn.f:http_auth("haptic-passwords")
          return accepted == true or accepted == 1
        end

        local attempts = Request.cached(function() return {} end)
        local budgets = Request.cached(function() return { busy_until = 0 } end)

        local function milliseconds()
          local now = core.now()
          return now.sec * 1000 + now.usec // 1000
        end

        -- Sets `attempt.valid`. A browser sends several requests at once, and they share one result.
        local function ask_agent(request, attempt, namespace, hash, password)
          while attempt.valid == nil and (attempt.pending_until or 0) > milliseconds() do core.msleep(10) end
          if attempt.valid ~= nil then return end
          attempt.pending_until = milliseconds() + MAX_WAIT_MS
          local socket, converters = core.tcp(), request.txn.sc
          socket:settimeout(AGENT_TIMEOUT_SECONDS)
          local line = ("%s %s %s\n"):format(namespace, converters:hex(hash), converters:hex(password))
          local result = socket:connect(AGENT) and socket:send(line) and socket:receive("*l")
          socket:close()
          attempt.pending_until = nil
          if result ~= "valid" and result ~= "invalid" then request:reply(result == "busy" and 429 or 503) end
          attempt.valid = result == "valid"
        end

        -- Returns whether the request has a valid user name and password of the Secret.
        package.loaded["haptic.passwords"] = function(request, secret)
          local txn = request.txn
          local header = txn.sf:req_fhdr("authorization")
          local encoded = header:match("^[Bb][Aa][Ss][Ii][Cc] +([%w+/=]+)$")
          local user, password = (encoded and txn.sc:b64dec(encoded) or ""):match("^([^:]+):([^\0]*)$")
          local hash = user and credentials:lookup(secret .. "|" .. Request.encode(user, "[^%w._~-]"))
          if not hash or password:len() > MAX_PASSWORD_BYTES then return false end
          local attempt, start = attempts(txn.sc:sha2(hash .. "|" .. password)), milliseconds()
          local namespace = secret:match("^[^/]*")
          local budget, slow_hash = budgets(namespace), credentials:lookup("crypt|" .. hash:sub(("%7BCRYPT%7D"):len() + 1))
          if AGENT and slow_hash then ask_agent(request, attempt, namespace, slow_hash, password) end
          while attempt.valid == nil and budget.busy_until > milliseconds() do
            if milliseconds() - start > MAX_WAIT_MS then request:reply(429) end
            core.msleep(budget.busy_until - milliseconds())
          end
          if attempt.valid == nil then
            local before = os.clock()
            attempt.valid = is_password(txn, Request.decode(hash), password)
            budget.busy_until = milliseconds() + math.floor((os.clock() - before) * 1000 / CPU_SHARE)
            txn.http:req_set_header("authorization", header)
          end
          request.user = attempt.valid and user or nil
          return attempt.valid
        end
    route-access.lua:
      template: |
        -- Access control: client certificates, address lists, passwords and external authentication.
        local Request = require("haptic.request")
        local rules = require("haptic.rules")
        local has_password = require("haptic.passwords")
        local access = {}
        package.loaded["haptic.access"] = access

        -- An authentication URL may lead back to a route that needs authentication.
        local MAX_DEPTH = 3
        local AUTH_HEADERS = {
          ["x-original-url"] = "$scheme://$http_host$request_uri", ["x-original-uri"] = "$request_uri", ["x-scheme"] = "$scheme",
          ["x-original-method"] = "$request_method", ["x-auth-request-redirect"] = "$request_uri", ["x-sent-from"] = "haptic",
        }

        -- Returns the 4 or 16 bytes of an address, or nil.
        local function address_bytes(text)
          local function octets(dotted)
            local a, b, c, d = dotted:match("^(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)$")
            if a and math.max(tonumber(a), tonumber(b), tonumber(c), tonumber(d)) < 256 then return string.char(a, b, c, d) end
          end
          local function groups(part)
            return (part:gsub(":?([^:]+)", function(group)
              return octets(group) or group:find("^%x%x?%x?%x?$") and string.pack(">I2", tonumber(group, 16)) or ("?"):rep(17)
            end))
          end
          if not text:find(":", 1, true) then return octets(text) end
          local head, tail = text:match("^(.-)::(.*)$")
          head, tail = groups(head or text), tail and groups(tail)
          local bytes = tail and head .. ("\0"):rep(16 - head:len() - tail:len()) .. tail or head
          return bytes:len() == 16 and bytes or nil
        end
        access.address_bytes = address_bytes

        local function network_key(bytes, bits)
          local whole = bits // 8
          return bytes:len() .. "/" .. bits .. "/" .. bytes:sub(1, whole) .. ((bytes:byte(whole + 1) or 0) >> (8 - bits % 8))
        end

        local parse_networks = Request.cached(function(list)
          local networks = { keys = {}, lengths = {} }
          for address, length in list:gmatch("([^,/]+)/?(%d*)") do
            local bytes = address_bytes(address)
            local bits = tonumber(length) or bytes:len() * 8
            networks.keys[network_key(bytes, bits)], networks.lengths[bits] = true, true
          end
          return networks
        end)

        -- `list` has networks separated by commas. The cost depends only on the number of distinct prefix lengths.
        function access.includes(list, client)
          if list == "all" then return true end
          local networks, bytes = parse_networks(list), assert(address_bytes(client), "the client has no IP address")
          for bits in pairs(networks.lengths) do
            if networks.keys[network_key(bytes, bits)] then return true end
          end
          return false
        end

        -- A wildcard certificate may win over an exact one, so the CA is uncertain if the two differ.
        function access.check_certificate(request, wanted)
          local txn = request.txn
          local exact, wildcard = txn:get_var("sess.client_ca"), txn:get_var("sess.wildcard_ca")
          if txn.sf:ssl_fc_protocol() ~= "" and txn.sf:ssl_fc_sni():lower() ~= txn:get_var("txn.host") then request:reply(421) end
          request.verified = txn:get_var("sess.client_verified") and (exact == wanted.ca or wildcard == wanted.ca)
            and (exact == wildcard or exact == "-" or wildcard == "-")
          if wanted.required and not request.verified then
            if wanted.error_page then request:redirect(302, request:expand(wanted.error_page)) end
            request:reply(400, nil, "a client certificate is required\n")
          end
          if wanted.subject and not Request.match(wanted.subject, request:variable("ssl_client_s_dn"), request.budget) then
            request:reply(403)
          end
        end

        -- The checks return 200, another status with its headers, or nil if they do not apply.
        local function check_address(request, list)
          for _, rule in ipairs(list or {}) do
            if access.includes(rule[2], request.client) then return rule[1] == "allow" and 200 or 403 end
          end
        end

        local function check_password(request)
          local basic = request.policy.basic
          if not basic then return nil end
          if has_password(request, basic.secret) then return 200 end
          return 401, { ["www-authenticate"] = { 'Basic realm="' .. basic.realm:gsub('["\\]', "\\%0") .. '"' } }
        end

        local function call_auth_service(request, auth)
          local blocks, headers, path, query = { auth, auth.block }, request:forwardable_headers(), request.path, request.query
          rules.run(request, blocks, auth.block and auth.block.rules)
          local result = request.result
          request.result, request.path, request.query = nil, path, query
          if result then return result.status, {} end
          -- Each call adds this pod's mark, which a client cannot compute.
          local marks, converters = request.txn.sf:req_fhdr("x-haptic-depth"), request.txn.sc
          local mark = converters:hex(converters:sha2(request.txn:get_var("proc.mirror_token") .. "|depth")):sub(1, 16)
          if select(2, marks:gsub(mark, "")) >= MAX_DEPTH then return nil end
          local function set(name, text)
            local value = Request.header_value(request:expand(text))
            for other in pairs(headers) do
              if other:gsub("_", "-") == name:gsub("_", "-") then headers[other] = nil end
            end
            headers[name] = value ~= "" and { value } or nil
          end
          for name, text in pairs(AUTH_HEADERS) do set(name, text) end
          for _, block in ipairs(blocks) do
            for _, header in ipairs(block.request or {}) do set(header[1]:lower(), header[2]) end
          end
          headers["x-haptic-depth"] = { marks .. mark }
          return request:subrequest(auth.destination, auth.method or "GET", headers)
        end

        -- A name may end with `*`. A lone `*` stands for the headers that the service has `returned`, except those of its message.
        local function is_copied(auth, name, returned)
          name = name:gsub("_", "-")
          if Request.HOP_HEADERS[name] then return false end
          for _, wanted in ipairs(auth.copy or {}) do
            local prefix, star = wanted:lower():gsub("_", "-"):match("^(.-)(%*?)$")
            local is_message = name:find("^content%-") or name == "date" or name == "server" or name == "set-cookie"
            if name == prefix or star ~= "" and name:sub(1, prefix:len()) == prefix and (prefix ~= "" or returned and not is_message) then
              return true
            end
          end
          return false
        end

        local function check_external(request)
          local auth = request.policy.auth
          local function is_exempt(path) return auth.exempt and path:sub(1, auth.exempt:len()) == auth.exempt end
          if not auth or is_exempt(request.path) and is_exempt(request.target) then return nil end
          local status, headers = call_auth_service(request, auth)
          if not status then return 500 end
          request.auth_headers, request.cookies = headers, headers["set-cookie"] or {}
          request.cookie_edit = auth.always_set_cookie and "always" or "add"
          for _, block in ipairs(request.blocks) do
            for _, item in ipairs(block.auth_set or {}) do request.variables[item[1]] = request:expand(item[2]) end
          end
          if status >= 200 and status < 300 then
            for name, values in pairs(headers) do
              if is_copied(auth, name, true) then request:set_header(name, table.concat(values, ", ")) end
            end
            return 200
          end
          if auth.redirects and status >= 300 and status < 400 and headers.location then
            return status, { location = headers.location }
          end
          if status == 401 or auth.fail_any then
            return 401, headers["www-authenticate"] and { ["www-authenticate"] = headers["www-authenticate"] }
          end
          return status == 403 and 403 or 500
        end

        local function deny(request, status, headers)
          local signin = status == 401 and request.policy.auth and request.policy.auth.signin
          if signin then request:redirect(302, request:expand(signin)) end
          request:reply(status, headers)
        end

        -- Responds to the client unless the request may pass.
        function access.enforce(request)
          local policy, innermost = request.policy, nil
          for name in pairs(policy.auth and policy.auth.copy and request.txn.http:req_get_headers() or {}) do
            if is_copied(policy.auth, name) then request.txn.http:req_del_header(name) end
          end
          if policy.auth or policy.certificate then
            -- A proxy behind HAProxy would drop the identity headers that a client lists here.
            request:set_header("connection", request:header("upgrade") and "upgrade")
          end
          for _, block in ipairs(request.blocks) do innermost = block.access or innermost end
          local by_snippet = check_address(request, innermost)
          if by_snippet == 403 and request.in_location then request:reply(403) end
          local function check_addresses()
            local by_list = check_address(request, policy.addresses)
            return by_snippet == 403 and 403 or by_list or by_snippet
          end
          local denied, challenge
          for _, check in ipairs({ check_addresses, check_password, check_external }) do
            local status, headers = check(request)
            if status == 200 and policy.satisfy_any then return end
            if status and status ~= 200 then
              if not policy.satisfy_any then deny(request, status, headers) end
              if denied ~= 401 or headers and not challenge then denied, challenge = status, headers end
            end
          end
          if denied then deny(request, denied, challenge) end
        end
    route-rates.lua:
      template: |
        -- Limits request rates with the generic cell rate algorithm. All threads share this script. Each limit has its own table,
        -- so one route's clients cannot evict those of another, as they could in a stick table.
        local MAX_CLIENTS = 10000
        local SWEEP_MICROSECONDS = 60000000

        local zones, swept = {}, 0

        -- A zone has two generations of clients. The older one is dropped when it has expired, or when the newer one is full.
        local function find_zone(name, now, lifetime)
          local zone = zones[name]
          if not zone or zone.size >= MAX_CLIENTS or now - zone.started > lifetime then
            zone = { current = {}, previous = zone and zone.current or {}, size = 0, started = now }
            zones[name] = zone
          end
          zone.expires = now + lifetime
          return zone
        end

        -- `txn.rates` is ROUTE|CLIENT|INTERVAL:BURST,… with the interval between two requests in microseconds.
        core.register_action("limit_rate", { "http-req" }, function(txn)
          local route, client, rates = txn:get_var("txn.rates"):match("^([^|]*)|([^|]*)|(.*)$")
          local time = core.now()
          local now, admitted = time.sec * 1000000 + time.usec, {}
          for rate, interval, burst in rates:gmatch("((%d+):(%d+))") do
            local zone = find_zone(route .. "|" .. rate, now, tonumber(interval) * (tonumber(burst) + 1))
            local due = math.max(now, zone.current[client] or zone.previous[client] or 0)
            if due - now > tonumber(interval) * tonumber(burst) then return txn:set_var("txn.limited", 1) end
            admitted[zone] = due + tonumber(interval)
          end
          for zone, due in pairs(admitted) do
            zone.size, zone.current[client] = zone.size + (zone.current[client] and 0 or 1), due
          end
          if now - swept < SWEEP_MICROSECONDS then return end
          swept = now
          for name, zone in pairs(zones) do
            if zone.expires < now then zones[name] = nil end
          end
        end)
