// Package manifest decodes Helm's output into the types of Kubernetes and of the operators that the
// chart uses. Unknown kinds and fields are errors.
package manifest
