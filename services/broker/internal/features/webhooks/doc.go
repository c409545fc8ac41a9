// Package webhooks delivers the messages of consumer groups to HTTP endpoints. It pops, acknowledges and
// pauses through core.Messages and package admin, as a front end does for a client.
//
//	Admin    validates, stores and reads webhooks, and sends test deliveries
//	Service  keeps this broker's lease, and starts and stops a runner for each webhook under it
//	runner   pops and sends the messages of one webhook
//	Sender   makes one signed request, to an address that the operator allows
//	memory   divides what they may keep among tenants, and among the webhooks of each
//
// # Brokers
//
// Once a second, and after a hint, Service makes one database call. It renews the lease, reports the state
// of the runners, and returns the webhooks that this broker has. A broker below an even share takes those
// that have no broker, and one above it stops some. The call also returns the names of all webhooks when
// they have changed, so that the pops of clients can be rejected without a query.
//
// # A runner
//
// One goroutine owns the state of a runner. It starts others for whatever blocks: the pops, one ack, the
// requests and the renewals. The messages that a pop returns for one partition are a batch:
//
//	popped --> ready --a place and the rate allow it--> sending --2xx, more messages--> ready
//	sending --last message, or a failure--> acknowledged
//	ready --sendWithin has passed--> acknowledged as far as it is done, and the rest handed back
//
// Because no request begins later than sendWithin after its pop, a pause, a seek, a purge and pop
// maintenance take effect by then without further checks. It also makes partitions take turns, and limits
// what is sent again after a crash. demand sizes the pops so that little is handed back.
//
// An ack that the database fails is repeated, and its lease renewed, until it is stored. The runner sends
// nothing meanwhile.
//
// The database applies the retry options when it gets a failed ack (log_group_options_v1).
package webhooks
