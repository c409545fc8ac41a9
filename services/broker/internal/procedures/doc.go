// Package procedures has only tests: those of the stored procedures that the broker calls. They share a package
// because most use the calls of several features.
package procedures
