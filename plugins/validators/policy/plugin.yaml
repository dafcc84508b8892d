name: policy
language: rust
description: Forbids or requires directives, and enforces a minimum TLS version
limits: {timeout: 10s}
