// Package deadletter stores and replays dead letters.
//
// When an ack gives up on a message, the database reports only its offset, because it cannot decode
// segments. Filer reads the message and stores it as a dead letter. Replayer pushes a dead letter
// again as a new message.
package settle
