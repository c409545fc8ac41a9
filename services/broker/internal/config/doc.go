// Package config reads and validates the environment variables of a broker. A variable is declared once, by a
// field whose tag has its name, its default and its bounds, and components take these structs as they are.
// Packages auth and limits declare their own, because this package imports them.
package config
