name: spoe
language: rust
description: Validates SPOE configurations
limits: {timeout: 10s}
