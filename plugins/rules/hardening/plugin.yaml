name: hardening
language: cel
description: Rules that harden the TLS, the admin interfaces and the parsing of haproxy.cfg
limits: {timeout: 10s, memory: 128Mi}
