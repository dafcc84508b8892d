name: certificates
language: rust
description: Validates PEM files with certificates and keys
limits: {timeout: 10s}
