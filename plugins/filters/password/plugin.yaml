name: password
language: rust
description: Template filters for password hashes in userlists
# The highest cost needs up to a second, and a call is guaranteed a quarter of its timeout in CPU time.
limits: {timeout: 4s}
