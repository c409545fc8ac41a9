// Package signal tells waiting requests about new messages. The Announcer reports a commit, the Hub wakes
// requests, and the polls find what nothing has announced.
//
// # Announcements
//
// The Announcer passes the effects of a commit on to the hot list, the waiting pops, the caches
// and the peers.
//
// An announcement only prompts a check of the database. It may be lost, repeated or reordered,
// which at worst makes that check late or unnecessary. Only CursorsMoved blocks. The only state
// here is the earliest timer announced to the sweepers, and a timer for each short wait: the hub
// and the mesh each coalesce repeated announcements themselves.
//
//	              event               hot list   waiting pops   caches    peers
//	Pushed        push committed      mark       yes            -         yes
//	Forwarded     a peer stored it    mark       yes            -         the others
//	Wake          any other write     mark       yes            -         yes
//	Released      lease ended         promote    per partition  -         yes
//	Held          wait or halt        park       when it ends   -         yes
//	CursorMoved   cursor moved back   one group  yes            -         yes
//	CursorsMoved  all cursors moved   repair     yes            -         yes
//	GroupDeleted  cursors deleted     drop ring  yes            -         yes
//	QueueChanged  configured, deleted reload     yes            drop      yes
//	TimerDue      timers scheduled    -          -              -         if earlier
//	FlagsChanged  switch changed      -          -              switches  yes
//
// If there is a hot list, it wakes the pops after a push, because only it knows whether the
// messages are still hidden. Otherwise the hub is called directly.
//
// Local applies an announcement to this process only. Hints from peers go through Local, so they
// cannot be forwarded.
//
// # Waking
//
// The Hub lets long polls sleep until messages may be available, and wakes no more of them
// than can be served.
//
// A waiter registers before it checks for messages, so that an announcement between its check and
// its sleep is not missed (invariant lost-hints). It is either busy or idle:
//
//	busy --Rest--> idle --Woken--> busy --Begin, check--> ...
//
// A wake goes to the waiter of a class that has been idle longest. If all are busy, the wake is
// kept for the first one that calls Rest, which then checks again. A waiter that closes without
// acting on its wake passes it on.
//
// An idle waiter needs no goroutine, because Woken is a callback.
//
// # Polls
//
// RunPolls finds, for all waiting requests of a broker, what nothing has announced: a write whose hint was lost
// or never sent, an expired lease, the end of a delay (invariant lost-hints).
//
// Each kind of question is a Poll, with one statement for all who wait. The polls run independently, so a slow one
// delays no other, and each is limited to a share of the time. A poll for which nobody waits sends nothing.
//
//	changes      which queues were written, changed, or have a retry delay that ends; see Changes
//	partitions   pops of one partition (package deliver)
//	labels       pops by namespace and task
//	leases       whether queen.ack has ended a lease, when a pop asks (package hotlist)
//	fetches      positions of waiting fetches (package deliver)
//	waits        whether groups have passed some messages (package waits)
//	SQS          queues with waiting receives (package sqs)
package signal
