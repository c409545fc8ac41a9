// Package manifest reads the documents of "queenctl apply", compares them with a broker's state and
// applies them.
package manifest
