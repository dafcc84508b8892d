name: maps
language: rust
description: Validates maps and pattern lists
limits: {timeout: 10s}
