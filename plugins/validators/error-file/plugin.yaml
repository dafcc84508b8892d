name: error-file
language: rust
description: Validates error pages
