// Package announce passes the effects of a commit on to the hot list, the waiting pops, the caches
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
package signal
