RoutePolicy shop/login:
- severity: error
  code: FetchFailed
  message: 'a check has no keys of its identity provider, so requests get 503: the request to http://127.63.0.31:9000 failed: Connection refused (os error 111)'
  nextStep: check the provider and its URL; the fetch is retried
