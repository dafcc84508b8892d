variables:
  # The bundled libraries always have this backend. Only a route with the operator's consent uses it.
  - name: unverifiedBackends
    expression: "['haptic-remote-unverified']"
  - name: tlsVersions
    expression: "['TLSv1.2', 'TLSv1.3']"

configRules:
  - name: verified-servers
    for: servers
    expression: server.section.name in variables.unverifiedBackends || !server.ssl || server.verify == 'required'
    message: must verify its certificate

  - name: tls-versions
    for: binds
    expression: "!bind.ssl || bind.minTlsVersion in variables.tlsVersions"
    message: must not accept an old TLS version

  - name: strong-ciphers
    for: binds
    expression: >-
      !bind.ssl || bind.options[?'ciphers'].orValue('').split(':').all(cipher,
        !cipher.matches('^[^!-]') || !cipher.matches('(?:^|[-+])(?:RC4|3?DES|e?NULL|aNULL|MD5|EXP(?:ORT)?|LOW|ALL|ADH|AECDH)(?:$|[-+])'))
    message: must not enable a broken cipher

  - name: stats-login
    for: sections
    expression: >-
      !(section.kind in ['frontend', 'backend', 'listen'])
      || section.directives.all(line, !line.startsWith('stats '))
      || section.directives.exists(line, line.matches('^(?:stats auth|(?:stats )?http-request auth)(?: |$)'))
    message: must not serve the stats page without a login

  - name: local-admin-socket
    for: directives
    expression: >-
      directive.keyword != 'stats' || directive.words[1] != 'socket'
      || !directive.words[2].matches(':[0-9]+$')
      || directive.words[2].matches('^(?:ipv[46]@)?(?:127[.]|localhost:|\\[?::1\\]?:)')
    message: must not open the runtime API to the network

  - name: hashed-passwords
    for: directives
    expression: "!('insecure-password' in directive.words)"
    message: must have a hashed password

  - name: strict-http
    for: sections
    expression: >-
      !(section.kind in ['frontend', 'backend', 'listen'])
      || section.options.all(name, !name.matches('^accept-(?:invalid-http|unsafe-violations-in-http)-'))
    message: must not accept malformed HTTP, which allows request smuggling

  - name: client-timeouts
    for: frontends
    expression: has(frontend.timeouts.client) && (frontend.mode != 'http' || 'http-request' in frontend.timeouts)
    message: needs `timeout client`, and for HTTP `timeout http-request`, against slow clients

  - name: no-programs
    for: directives
    expression: "!(directive.keyword in ['external-check', 'insecure-fork-wanted', 'insecure-setuid-wanted'])"
    message: must not let HAProxy start programs
