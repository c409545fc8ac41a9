// Package config reads and validates the environment variables of a broker. It imports no other
// package of the broker.
package config
