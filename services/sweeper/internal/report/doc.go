// Package report formats the result of run-once as a table or as JSON.
package report
