name: password
language: rust
description: Template filters for password hashes in userlists
