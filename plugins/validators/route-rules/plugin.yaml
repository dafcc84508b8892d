name: route-rules
language: rust
description: Checks routes and haproxy.cfg against your rules in CEL
limits: {timeout: 10s}
