name: lua
language: rust
description: Validates Lua scripts
limits: {timeout: 10s}
