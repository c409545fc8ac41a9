// Package report formats the result of a retention cycle as a table or as JSON.
package report
