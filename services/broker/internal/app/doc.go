// Package app wires a broker together. It starts the components in order, runs until it is asked to
// stop, and stops them in reverse order under one deadline. It may import every other package of
// the broker.
package app
