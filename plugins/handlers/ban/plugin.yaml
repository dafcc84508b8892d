name: ban
language: rust
description: Blocks clients after failed attempts
request:
  timeout: 500ms
  grants: {responses: true, state: true, counters: 2, logFields: [ban]}
