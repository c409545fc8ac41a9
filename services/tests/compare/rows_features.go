package main

import (
	"slices"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
)

var (
	// pushLoad has no consumers, and consumedLoad adds them.
	pushLoad     = load{Partitions: 64, Batch: 100, Producers: 8, Backlog: 50_000, Brokers: 1}
	consumedLoad = vary(pushLoad, func(l *load) { l.Consumers, l.PopBatch, l.PopPartitions = 4, 1000, 16 })
	// idleLoad sends one message at a time to idle servers. Only its latency is of interest.
	idleLoad = vary(fewLoad, func(l *load) {
		l.Partitions, l.Producers, l.Consumers, l.Backlog, l.Pause = 1, 1, 1, 1, 50*time.Millisecond
	})
)

// with returns the load with a feature, which first stores the given number of items.
func with(l load, feature string, stored int) load {
	l.Feature, l.Stored = feature, stored
	return l
}

// requests returns a load of clients whose requests each hold batch operations.
func requests(clients, batch int) load {
	return vary(pushLoad, func(l *load) { l.Partitions, l.Producers, l.Batch = 100, clients, batch })
}

// spreadOver returns the load with each message of a push in another old partition.
func spreadOver(l load, partitions int) load {
	l.Spread, l.Old, l.Partitions, l.PopPartitions, l.Backlog = true, true, partitions, 64, 20_000
	return l
}

func brokerRows(divisor int) []row {
	return slices.Concat(deliveryRows(divisor), pushRows(divisor), failureRows(divisor), streamRows(), sendRows(divisor))
}

func deliveryRows(divisor int) []row {
	busy := vary(fewLoad, func(l *load) { l.Producers, l.Backlog = 64, 10_000 })
	oneByOne := vary(fewLoad, func(l *load) { l.Producers, l.Consumers, l.PopBatch, l.SingleAck = 64, 16, 1, true })
	spread := spreadOver(consumedLoad, 10_000/divisor)
	sdk := func(l load) load { return vary(l, func(l *load) { l.Feature, l.Consumers = system.SDK, 1 }) }
	segments := vary(pushLoad, func(l *load) { l.Partitions, l.Batch = l.Producers, 1 })
	return []row{
		newRow("busy", "64 producers of single messages, 8 partitions", busy),
		newRow("auth", "busy with an HS256 token on every request", with(busy, system.Auth, 0)).against("busy"),
		newRow("sdk", "busy through the Go SDK", sdk(busy)).against("busy"),
		newRow("spread", "pushes to 100 of 10,000 old partitions, pops of up to 64", spread),
		newRow("sdk-spread", "spread through the Go SDK", sdk(spread)).against("spread"),
		newRow("unencrypted", "8 producers of batches of 100, 64 partitions, 4 consumers", consumedLoad),
		newRow("encryption", "batches of 100 on an encrypted queue", with(consumedLoad, system.Encryption, 0)).against("unencrypted"),
		newRow("one-by-one", "one message per push, pop and ack, 8 partitions", oneByOne),
		newRow("ephemeral", "one-by-one on an ephemeral queue", with(oneByOne, system.Ephemeral, 0)).against("one-by-one"),
		newRow("big-segments", "pops of one message from segments of 10,000", with(segments, system.BigSegments, 10_000/divisor)),
	}
}

func pushRows(divisor int) []row {
	spread := spreadOver(pushLoad, 10_000/divisor)
	return []row{
		newRow("pushes", "batches of 100, 64 partitions, no consumers", pushLoad),
		newRow("dedup", "pushes with 300,000 ids in the dedup window", with(pushLoad, system.Dedup, 300_000/divisor)).against("pushes"),
		newRow("spool", "pushes into the spool", with(pushLoad, system.Spool, 0)).against("pushes"),
		newRow("drain", "the spool drains 300,000 messages in batches", with(pushLoad, system.Drain, 300_000/divisor)).against("pushes"),
		newRow("pushes-spread", "pushes to 100 of 10,000 old partitions, no consumers", spread),
		newRow("spool-spread", "pushes-spread into the spool", with(spread, system.Spool, 0)).against("pushes-spread"),
		newRow("drain-spread", "the spool drains 50,000 messages into 10,000 partitions", with(spread, system.Drain, 50_000/divisor)).against("pushes-spread"),
	}
}

func failureRows(divisor int) []row {
	active := vary(fewLoad, func(l *load) {
		l.Partitions, l.Old, l.Batch, l.Producers, l.PopPartitions, l.Backlog = 100, true, 10, 16, 10, 10_000
	})
	retry := func(feature string, delay time.Duration) load {
		return vary(idleLoad, func(l *load) { l.Feature, l.Delay, l.Brokers, l.Consumers = feature, delay, 2, 0 })
	}
	return []row{
		newRow("active", "batches of 10, 100 old partitions", active),
		newRow("waiting", "active beside 100,000 partitions that wait for a retry", with(active, system.Waiting, 100_000/divisor)).against("active"),
		newRow("halted", "active beside 100,000 halted partitions", with(active, system.Halted, 100_000/divisor)).against("active"),
		// Only a hint announces the short delay in time. Polls find the long one before it ends.
		newRow("retry", "from the end of a retry delay to a pop on another broker", retry(system.Retry, 50*time.Millisecond)),
		newRow("retry-no-mesh", "retry without a mesh", retry(system.RetryNoMesh, 2*time.Second)),
	}
}

func streamRows() []row {
	steps := func(feature string, batch int) load {
		return vary(pushLoad, func(l *load) { l.Feature, l.Partitions, l.Batch = feature, l.Producers, batch })
	}
	return []row{
		newRow("transactions", "transactions that ack and push 100 messages, and write 10 keys", steps(system.Transactions, 100)),
		newRow("streams", "stream cycles of 100 messages", steps(system.Streams, 100)).against("transactions"),
		newRow("transactions-single", "transactions of one message and one key", steps(system.Transactions, 1)),
		newRow("streams-single", "stream cycles of one message", steps(system.Streams, 1)).against("transactions-single"),
	}
}

func sendRows(divisor int) []row {
	return []row{
		newRow("insert", "transactions with a plain INSERT, 8 clients", with(requests(8, 1), system.Insert, 0)),
		newRow("send", "transactions with queen.send, 8 clients", with(requests(8, 1), system.Send, 0)).against("insert"),
		newRow("insert-alone", "insert with one client", with(requests(1, 1), system.Insert, 0)),
		newRow("send-alone", "send with one client", with(requests(1, 1), system.Send, 0)).against("insert-alone"),
		newRow("send-latency", "from queen.send to a waiting pop", with(idleLoad, system.SendAndDeliver, 0)),
		newRow("send-backlog", "a sweeper moves 200,000 sent messages into 100 partitions",
			with(requests(0, 1), system.SentBacklog, 200_000/divisor)).against("pushes"),
	}
}

func retentionRows(divisor int) []row {
	spread := vary(pushLoad, func(l *load) { l.Spread, l.Partitions = true, 10_000/divisor })
	return []row{
		newRow("retention", "deleting 2 million messages in segments of 100 and their sidecar rows, 64 partitions", with(pushLoad, system.Expired, 2_000_000/divisor)),
		newRow(rowRetentionSpread, "deleting one message and its sidecar row from each of 10,000 partitions", with(spread, system.Expired, spread.Partitions)),
	}
}

func timerRows(divisor int) []row {
	return []row{
		newRow("timer-latency", "from scheduling a timer without delay to a waiting pop", with(idleLoad, system.Timers, 0)),
		newRow("timer-backlog", "100,000 timers due at once, 100 partitions", with(requests(0, 1), system.DueTimers, 100_000/divisor)),
		newRow("schedules", "100,000 schedules due at once, 100 partitions", with(requests(0, 1), system.DueSchedules, 100_000/divisor)),
	}
}

func keyRows(divisor int) []row {
	return []row{
		newRow("kv", "32 clients on 100,000 keys: 30 % get, 60 % incr, 10 % putIfAbsent", with(requests(32, 1), system.Keys, 100_000/divisor)),
		newRow("kv-batches", "kv with 25 operations per request", with(requests(32, 25), system.Keys, 100_000/divisor)).against("kv"),
	}
}

func adminRows(divisor int) []row {
	read := func(name, route string) row {
		return newRow(name, route+" with 10,000 old partitions", vary(idleLoad, func(l *load) {
			l.Feature, l.Route, l.Partitions, l.Old, l.Consumers = system.Read, route, 10_000/divisor, true, 0
		}))
	}
	return []row{
		read("overview", "/api/v1/resources/overview"),
		read("queue-list", "/api/v1/resources/queues"),
		read("queue-detail", system.QueueRoute),
		read("group-list", "/api/v1/consumer-groups"),
		read("message-list", "/api/v1/messages"),
		read("scrape", "/metrics/prometheus"),
	}
}
