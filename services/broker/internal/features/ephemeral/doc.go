// Package ephemeral serves ephemeral queues, whose messages exist only in the memory of one broker.
//
// Package memqueue holds the messages, and package peers decides which broker owns a queue and carries
// calls to it. This package applies the switch, grants and rates, turns each request into a call, and
// runs that call on the owner, which may be this broker. The database holds only declarations, grants
// and the switch, and shows which brokers run. A push, pop or ack does not depend on it.
package ephemeral
