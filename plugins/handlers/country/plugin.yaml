name: country
language: rust
request:
  timeout: 500ms
  grants: {counters: 500, logFields: [country]}
