name: spoe
language: rust
description: Validates SPOE configurations
