name: maps
language: rust
description: Validates maps and pattern lists
