// Package config reads and validates the environment variables of a broker. Of the broker it
// imports only httpapi/auth, which declares its own settings.
package config
