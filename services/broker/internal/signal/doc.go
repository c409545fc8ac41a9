// Package notify groups the code that tells consumers about new messages after a commit.
//
//	announce   passes a commit on to the caches, the parked pops and the other brokers
//	wake       parks long polls and wakes as many as can be served
//	poller     asks the database for what nothing has announced
//
// These packages may import cache, limits and dbcall.
package signal
