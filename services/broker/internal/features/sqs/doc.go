// Package sqs implements the actions of the Amazon SQS API, without its protocols.
//
// Messages are stored in the log, in the form that format.go describes. Beside it the database keeps the open messages,
// each with its own visibility (invariant open-messages). A broker keeps nothing that matters: every call
// names the revision of the attributes that it has cached, and is repeated if the database has another.
//
// The concurrent sends, receives, deletes and visibility changes of a queue each share a transaction. A receive that finds
// nothing waits in the wake hub. Pushes wake it, and so does one poll for all waiting receives, which finds the
// delays and timeouts that have ended and makes up for lost hints.
//
// A message moves to another queue in two transactions. A receive hides it, and the second one stores its copy and deletes
// it. A receive does that for the dead letters that it meets, and Service.Run for move tasks.
package sqs
