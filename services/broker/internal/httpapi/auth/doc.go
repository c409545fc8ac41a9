// Package auth determines who sent a request. It verifies JSON Web Tokens against a secret, public
// keys or a JWKS endpoint, and resolves the caller's roles and tenant. Package entry decides what
// a caller may do.
//
// No error, log line or metric of this package contains a token or any part of one.
package auth
