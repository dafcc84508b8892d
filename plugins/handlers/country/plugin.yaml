name: country
language: rust
description: Allows or denies clients by country
request:
  timeout: 500ms
  grants: {counters: 500, logFields: [country]}
