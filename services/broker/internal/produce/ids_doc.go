// Package mint generates message, worker and transaction ids.
package produce
