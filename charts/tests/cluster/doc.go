// Package cluster installs charts/queen into a real cluster and tests it under load; run it with
// `make chart-e2e`. It drives helm and kubectl as a user would. The steps run in order, in a
// namespace that enforces the restricted pod security standard.
//
// TestClusterRequirements reports missing prerequisites, and charts/README.md describes the
// variables.
package cluster
