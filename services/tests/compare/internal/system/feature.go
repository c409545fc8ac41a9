package system

import (
	"context"
	"strings"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// The values of Load.Feature. The start function of each describes it.
const (
	Auth           = "auth"
	Encryption     = "encryption"
	SDK            = "sdk"
	Ephemeral      = "ephemeral"
	BigSegments    = "big-segments"
	Dedup          = "dedup"
	Spool          = "spool"
	Drain          = "drain"
	Waiting        = "waiting"
	Halted         = "halted"
	Retry          = "retry"
	RetryNoMesh    = "retry-no-mesh"
	Transactions   = "transactions"
	Streams        = "streams"
	Insert         = "insert"
	Send           = "send"
	SendAndDeliver = "send-and-deliver"
	SentBacklog    = "sent-backlog"
	Expired        = "expired"
	Timers         = "timers"
	DueTimers      = "due-timers"
	DueSchedules   = "due-schedules"
	Keys           = "keys"
	Read           = "read"
	Calls          = "calls"
	Webhook        = "webhook"
	WebhookSDK     = "webhook-sdk"
	WebhookHanging = "webhook-hanging"
	IdleWebhooks   = "idle-webhooks"
	ParkedPops     = "parked-pops"
	SQS            = "sqs"
	SQSInFlight    = "sqs-in-flight"
	SQSDelayed     = "sqs-delayed"
	SQSFIFO        = "sqs-fifo"
)

// feature is how a measurement differs from plain pushes and pops on a Queen with default settings.
type feature struct {
	env          []string // of every service
	options      string   // of the queue, each after a comma
	mesh         bool     // even a single broker gets the sweeper's hints
	noMesh       bool     // even several brokers exchange no hints
	noSweeper    bool
	noMaintainer bool
	spool        bool
	sqs          bool // the first broker serves the SQS API
	unordered    bool
	start        startFunc
}

// startFunc prepares a feature once the queue exists, and returns what the run drives.
type startFunc func(ctx context.Context, q *queenClient) (workload.Queue, error)

var (
	// testKey protects only the generated data of one measurement.
	testKey = strings.Repeat("0123456789abcdef", 4)
	// noKeyLimits turns the rate limits of keys and timers off, and gives every client a connection.
	noKeyLimits = []string{"QUEEN_KV_READ_RATE=0", "QUEEN_KV_WRITE_RATE=0", "QUEEN_KV_CELL_RATE=0", "QUEEN_KV_POOL_SIZE=32"}
	// rareJobs keeps the periodic writes of the services out of a short measurement.
	rareJobs = []string{"RETENTION_INTERVAL=3600000", "STATS_INTERVAL_MS=3600000", "METRICS_FLUSH_MS=3600000"}
	// loopback lets webhooks reach the endpoints of the driver, and nothing else.
	loopback = []string{"QUEEN_WEBHOOK_ALLOW=127.0.0.1"}
)

var features = map[string]feature{
	Auth:           {env: []string{"JWT_ENABLED=true", "JWT_ALGORITHM=HS256", "JWT_SECRET=" + testKey}},
	Encryption:     {start: startEncrypted, env: []string{"QUEEN_ENCRYPTION_KEY=" + testKey}, options: `,"encryptionEnabled":true`},
	SDK:            {start: startSDK},
	Ephemeral:      {start: startEphemeral, unordered: true, env: []string{"QUEEN_EPHEMERAL_RATE=10000000", "QUEEN_EPHEMERAL_BURST=10000000"}},
	BigSegments:    {start: startBigSegments},
	Dedup:          {start: startFilled},
	Spool:          {start: startSpool, spool: true, env: []string{"FILE_BUFFER_MAX_BYTES=8589934592"}},
	Drain:          {start: startDrain, spool: true},
	Waiting:        {start: startHeld, options: `,"retryDelay":3600000,"retryMaxDelay":3600000`},
	Halted:         {start: startHeld, options: `,"retryLimit":0,"onExhausted":"halt"`},
	Retry:          {start: startRetries, options: `,"retryLimit":1000000,"retryDelay":0`},
	RetryNoMesh:    {start: startRetries, options: `,"retryLimit":1000000,"retryDelay":0`, noMesh: true},
	Transactions:   {start: startTransactions, env: noKeyLimits},
	Streams:        {start: startStreams, env: noKeyLimits},
	Insert:         {start: startApplication(insertOne), noSweeper: true},
	Send:           {start: startApplication(sendOne), noSweeper: true},
	SendAndDeliver: {start: startApplication(sendOne), mesh: true},
	SentBacklog:    {start: startSweeperJob(sendAll, "queen.log_staged"), mesh: true},
	Expired:        {start: startExpired, options: `,"dedupWindowSeconds":86400`},
	Timers:         {start: startTimers, env: noKeyLimits, mesh: true},
	DueTimers:      {start: startSweeperJob(insertTimers, "queen.log_timers"), mesh: true},
	DueSchedules:   {start: startSweeperJob(insertSchedules, "queen.log_schedules")},
	Keys:           {start: startKeys, env: noKeyLimits},
	Read:           {start: startReads},
	Calls:          {start: startCalls, env: rareJobs, noSweeper: true},
	Webhook:        {start: startWebhook, env: loopback},
	WebhookSDK:     {start: startRelay},
	WebhookHanging: {start: startBesideHanging, env: loopback},
	IdleWebhooks:   {start: startIdleWebhooks, env: loopback, noSweeper: true, noMaintainer: true},
	ParkedPops:     {start: startParkedPops, noSweeper: true, noMaintainer: true},
	SQS:            {start: startSQS(false, nil), sqs: true, unordered: true},
	SQSInFlight:    {start: startSQS(false, sqsQueue.addInFlight), sqs: true, unordered: true},
	SQSDelayed:     {start: startSQS(false, sqsQueue.addDelayed), sqs: true, unordered: true},
	SQSFIFO:        {start: startSQS(true, sqsQueue.addGroups), sqs: true},
}

// Unordered reports whether a feature hides single messages, so that consumers share a partition.
func Unordered(feature string) bool { return features[feature].unordered }

// operation is what producer number client does in place of a push.
type operation func(ctx context.Context, client, partition int, payloads [][]byte) error

// operations is a queue with the usual consumers, whose producers make another operation.
type operations struct {
	workload.Queue
	do     operation
	client int
}

func (q *queenClient) producing(do operation) workload.Queue { return operations{Queue: q, do: do} }

func (o operations) Producer(_ context.Context, i int) (workload.Producer, error) {
	o.client = i
	return o, nil
}

func (o operations) Push(ctx context.Context, partition int, payloads [][]byte) error {
	return o.do(ctx, o.client, partition, payloads)
}

// joined returns n JSON values with commas between them.
func joined(n int, value func(i int) string) string {
	values := make([]string, n)
	for i := range values {
		values[i] = value(i)
	}
	return strings.Join(values, ",")
}
