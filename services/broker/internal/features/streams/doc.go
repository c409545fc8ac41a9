// Package streams serves stream queries, which run in clients. It registers them, reads their state,
// and commits their cycles. A cycle writes state, pushes sink messages and acknowledges its source
// batch in one database call.
//
// The database stores nothing of a segment that has a duplicate. If such a segment also has new
// messages, the cycle is rolled back, and the service submits it again without the duplicates.
package streams
