// Package budget divides a fixed amount of memory among requests.
//
// Large requests are served in order of arrival, and one that needs more than the whole budget
// runs alone. Small requests may overtake them and have an additional reserve, so that they keep
// flowing while large ones run or wait.
package limits
