// Package store has one typed Go method for each of most stored procedures, and calls them through sqlcall.
// The procedures, and the locks they take, are documented in sql/procedures.
package store
