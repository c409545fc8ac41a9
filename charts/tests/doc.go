// Package charttests tests charts/queen without a cluster. It renders the chart for a matrix of
// values and Kubernetes versions, using the Helm binary that `make chart-test` builds. It checks
// that all fields are valid, that pods are restricted, that references resolve, and that invalid
// values fail with useful advice.
//
// The unit tests of single templates are in charts/queen/tests.
package charttests
