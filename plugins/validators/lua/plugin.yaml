name: lua
language: rust
description: Validates Lua scripts
