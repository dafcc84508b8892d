name: route-rules
language: rust
description: Checks routes and haproxy.cfg against your rules in CEL
# Its input grows with the number of routes.
limits: {timeout: 10s}
