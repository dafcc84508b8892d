name: error-file
language: rust
description: Validates error pages
limits: {timeout: 10s}
