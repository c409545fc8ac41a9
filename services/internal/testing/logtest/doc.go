// Package logtest provides two loggers for tests: one that writes to the test log, and one that
// records its lines for inspection.
package logtest
