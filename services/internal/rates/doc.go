// Package rates writes the periodic statistics log line, "rates".
//
// Sources report totals, which only grow, and states. The line has the per-second rate of each
// total over the last interval, and the current states. It is omitted if no total grew, so an idle
// process logs nothing. Each line covers exactly one interval.
package rates
