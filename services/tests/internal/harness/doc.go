// Package harness runs the built services against a private PostgreSQL for the end-to-end suites.
// It talks to them as an external client would, over plain HTTP and with its own request and
// response types. It does not import the broker's types, so a mistake in those cannot cancel itself
// out.
package harness
