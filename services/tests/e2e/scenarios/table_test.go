package scenarios

import (
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

type scenario struct {
	name string
	// setup is nil for the shared installation.
	setup *harness.Setup
	run   func(*run)
}

// waitingScenarios returns the scenarios that spend their time waiting, and use little processor time.
func waitingScenarios() []scenario {
	return []scenario{
		{"a job of three leases", nil, longJob},
		{"an outage of 5 s downstream", nil, downstreamOutage},
		{"a connection that closed while the process was frozen", nil, frozenProcess},
		{"three stops that abandon a handler", nil, abandonedAtStops},
		{"three kills during a stop", nil, killedDuringStops},
		{"a long job beside another queue's crashes with maxDeliveries 1", nil, longJobBesideCrashes(1)},
		{"a long job beside another queue's crashes with maxDeliveries 3", nil, longJobBesideCrashes(3)},
	}
}

// scenarios returns everything else that every SDK must do.
func scenarios() []scenario {
	const failure, delay = "no\x00luck", `{"retryDelay":600000,"retryMaxDelay":600000}`
	own, withServer, withSweeper := &harness.Setup{}, &harness.Setup{Server: true}, &harness.Setup{Sweepers: 1}
	generatedID, ownID := []message{{Partition: "p", Text: "1"}}, []message{{Partition: "p", Text: "1", TransactionID: "own"}}
	return []scenario{
		{"order under faults", withServer, orderUnderFaults},
		{"a crash among 20 partitions", nil, crashBlamesOneMessage},
		{"a killed broker", own, killedBroker},
		{"a suspended tenant", &harness.Setup{Env: append(harness.TenancyByClaim(), "QUEEN_KV_REQUIRE_GRANT=false")}, suspendedTenant},

		{"a slow partition beside others", nil, slowPartition},
		{"deep partitions beside a new one", nil, deepPartitions},
		{"a pause of the group", nil, pause("", 0)},
		{"a pause of a partition", nil, pause("a", 1)},
		{"a slow handler under a rate limit", nil, lateUnderALimit},
		{"an error in a batch under a rate limit", nil, batchUnderALimit(step{Op: opFail, Error: "bank"})},
		{"RetryAfter in a batch under a rate limit", nil, batchUnderALimit(step{Op: opRetryAfter, DelayMs: 1})},
		{"a stop", nil, stop(false)},
		{"a stop that cancels", nil, stop(true)},
		{"a rejected consumer", nil, rejectedConsumer},
		{"an error after a stop", nil, errorAfterStop},

		{"a busy consumer beside an idle one", nil, busyBesideIdle(0, consumer{Concurrency: 4})},
		{"a busy worker beside an idle one", nil, busyBesideIdle(4, consumer{})},
		{"one limit over queues", nil, oneLimit},
		{"long jobs beside another queue", nil, longJobsBesideAnotherQueue},
		{"the health of a consumer", nil, health(0)},
		{"the health of a worker", nil, health(1)},
		{"health while an ack waits for a lock", nil, healthBesideALock},
		{"a long suspect beside another consumer", nil, longSuspect(0)},
		{"a long suspect beside another queue of its worker", nil, longSuspect(2)},
		{"a suspect that waits for another consumer", nil, waitingSuspect(0)},
		{"a suspect that waits for another queue of its worker", nil, waitingSuspect(2)},
		{"finished work before a job that kills", nil, finishedWork("a", false)},
		{"finished work before a job that freezes", nil, finishedWork("a", true)},
		{"finished work before another partition that kills", nil, finishedWork("b", false)},

		{"a proxy's 404", nil, notTheBroker(reply{404, "404 page not found"}, true)},
		{"a proxy's 404 in JSON", nil, notTheBroker(reply{404, `{"status":404,"error":"Not Found"}`}, true)},
		{"a proxy's page", nil, notTheBroker(reply{200, page}, false)},
		{"a proxy's redirect", nil, notTheBroker(reply{302, page}, false)},
		{"a 401 during a rotation", nil, rotation},
		{"a 401 from the start", nil, wrongToken},
		{"a 503 with and without effect", nil, unavailableBroker},
		{"a wait in several requests", nil, longWait},
		{"the headers of requests", nil, requestHeaders("")},
		{"a worker's own name", nil, requestHeaders("wörker 1+1/100%")},
		{"a firewall", nil, firewall},

		{"a lease that expires", nil, expiredLease},
		{"a lease that returns while its handler runs", nil, returningLease},
		{"a seek", nil, endedLease(func(r *run) { r.ok(r.admin.Seek(r.t.Context(), r.scope("a"), client.ToEnd())) })},
		{"a purge", nil, endedLease(func(r *run) { r.ok(r.admin.Purge(r.t.Context(), r.queue, client.PurgeOptions{Partition: "a"})) })},
		{"a skip of a hung message", nil, skipHungMessage},
		{"a timeout", nil, handlerTimeout(false)},
		{"a handler that returns because of its timeout", nil, returnAfterTimeout},
		{"a timeout that is ignored", nil, handlerTimeout(true)},

		{"an error is retried", nil, result(false, step{Op: opFail, Error: failure}, 1, "0 1 2 2 3 4", "")},
		{"errors use the retries", nil, result(false, step{Op: opFail, Error: failure}, 9, "0 1 2 2 3 4", "no\uFFFDluck")},
		{"a panic is an error", nil, result(false, step{Op: opPanic, Error: "bug"}, 9, "0 1 2 2 3 4", "bug")},
		{"an exit is an error", nil, result(false, step{Op: opExit}, 9, "0 1 2 2 3 4", ".")},
		{"GiveUp skips the retries", nil, result(false, step{Op: opGiveUp, Error: "never"}, 9, "0 1 2 3 4", "never")},
		{"RetryAfter uses no retry", nil, result(false, step{Op: opRetryAfter, DelayMs: 1}, 3, "0 1 2 2 2 2 3 4", "")},
		{"an error in a batch", nil, result(true, step{Op: opFail, Error: "bank"}, 9, "01234 0 1 2 2 34", "bank")},
		{"RetryAfter in a batch", nil, result(true, step{Op: opRetryAfter, DelayMs: 1}, 1, "01234 01234", "")},

		{"the default back-off", nil, defaultBackoff},
		{"the queue's delay", nil, wait(delay, consumer{}, step{Op: opFail, Error: "later"}, 10*time.Minute)},
		{"the queue's delay after a failed lookup", nil, failedLookup},
		{"the consumer's back-off", nil, wait(delay, consumer{BackoffMs: 3600_000}, step{Op: opFail, Error: "later"}, time.Hour)},
		{"the delay of RetryAfter", nil, wait(`{}`, consumer{}, step{Op: opRetryAfter, Error: "later", DelayMs: 3600_000}, time.Hour)},

		{"an invalid payload", nil, invalidPayload(false, "0 1 3 4")},
		{"an invalid payload in a batch", nil, invalidPayload(true, "01 34")},
		{"an invalid payload in a queue that halts", nil, invalidPayloadHalts},
		{"odd names", nil, oddNames},
		{"large numbers", nil, largeNumbers},

		{"an unordered job that fails", nil, unorderedFailure},
		{"an unordered job that blocks", nil, unorderedBlock(forwarded, false)},
		{"an unordered job that blocks while leases cannot be shortened", nil, unorderedBlock(notFound, true)},
		{"an unordered job that blocks while responses to shortening are lost", nil, unorderedBlock(responseLost, false)},
		{"unordered jobs in many handlers at once", nil, unorderedAtOnce},
		{"unordered jobs in batches", nil, unorderedBatches},
		{"unordered jobs with ackTx in shortened leases", withSweeper, unorderedAckTx},
		{"unordered messages by each way", withSweeper, unorderedWays},
		{"limits on running jobs over two workers", nil, runningLimits},
		{"ackTx frees a place of running jobs", withSweeper, ackTxUnderALimit},

		{"a full queue", nil, fullQueue},
		{"a lost response to a push", nil, lostPushResponse},
		{"a transaction for each message", nil, transactions},
		{"a lost response to a transaction", nil, lostCommitResponse(3600, generatedID, "response lost")},
		{"a lost response to a transaction with an own id", nil, lostCommitResponse(3600, ownID, outcomeUnknown)},
		{"a lost response to a transaction without deduplication", nil, lostCommitResponse(0, generatedID, outcomeUnknown)},
		{"a lost response to a transaction without a push", nil, lostCommitResponse(3600, nil, outcomeUnknown)},

		{"ackTx with crashes and errors before and after the commit", withSweeper, ackTx},
		{"a handler that returns without its commit fails", withSweeper, forgottenCommit},
		{"a batch fails after its own acks in transactions", nil, failureAfterOwnAcks(false)},
		{"a batch fails after its own acks in SQL", own, failureAfterOwnAcks(true)},
		{"a batch fails before its own ack commits", own, failureBeforeOwnAck},
	}
}
