// Package modes holds the operator's flags: the maintenance modes and the feature switches. Every
// request reads them, so they are kept in memory. The database stores them for other processes and
// for restarts.
//
// A change takes effect in this process first and is then stored. Other processes poll the flags
// every second, or sooner after a hint. If storing fails, the change applies only to this process,
// until an operator changes the stored value.
package limits
