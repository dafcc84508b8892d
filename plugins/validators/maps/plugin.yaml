name: maps
language: rust
description: Validates maps and pattern lists
# Its input grows with the number of routes.
limits: {timeout: 10s}
