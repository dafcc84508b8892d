name: ban
language: rust
request:
  timeout: 500ms
  grants: {responses: true, state: true, counters: 2, logFields: [ban]}
