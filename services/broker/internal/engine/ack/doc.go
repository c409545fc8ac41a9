// Package ack carries out acknowledgements and lease renewals.
//
// The items of a request are sorted into groups of one partition, lease and consumer group.
// Each takes one of three ways, which differ in nothing but speed:
//
//	whole    the registry knows it as a batch that was delivered here: the cursor moves
//	         to its end, in a transaction that others share (package ackfusion)
//	foreign  several completed messages under a lease that is not known here: the same,
//	         if the database finds that they are the leased batch
//	by hash  everything else, and what the first two refuse: the database resolves each
//	         message, in a call for this group alone. For messages that are older than
//	         the sidecar it asks for their ids first (package lateack)
package ack
