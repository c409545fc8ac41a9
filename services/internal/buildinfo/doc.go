// Package buildinfo reports the version and commit of the binary, from linker flags or else from
// the build information that the go command embeds.
package buildinfo
