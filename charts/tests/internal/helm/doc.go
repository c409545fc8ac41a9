// Package helm runs the Helm binary to render, lint and package charts/queen, and to install it
// against a fake API server.
package helm
