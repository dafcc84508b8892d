name: policy
language: rust
description: Forbids or requires directives, and enforces a minimum TLS version
# Its input grows with the number of routes.
limits: {timeout: 10s}
