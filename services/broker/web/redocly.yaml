# openapi-typescript applies these rules, so a description that violates the OpenAPI specification fails `make web`.
rules:
  struct: error
