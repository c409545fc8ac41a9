// Package store calls the stored procedures of the queen schema, with one typed Go method per
// procedure. No other package calls them. The procedures, and the locks they take, are documented
// in sql/procedures. Classify in errors.go decides which errors are worth retrying.
package store
