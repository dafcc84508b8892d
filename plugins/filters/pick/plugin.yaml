name: pick
language: rust
description: Template filters for JSON Pointer, JSONPath and merge patches
