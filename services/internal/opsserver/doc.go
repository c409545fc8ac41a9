// Package opsserver is the operations listener of every service, separate from the client API. It
// serves liveness, readiness, health, metrics and, if enabled, profiles.
package opsserver
