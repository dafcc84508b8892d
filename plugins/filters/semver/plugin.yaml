name: semver
language: rust
description: Template filters for semantic versions
