// Package core holds the parts of a broker that its features share.
package core
