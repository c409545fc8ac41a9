// Package config loads configuration structs from environment variables. Parsing is strict, and all
// problems are reported together in one error.
package config
