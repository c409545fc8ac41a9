// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

package manifest

import (
	"math"
	"time"
)

var options = []option{
	{"namespace", "", readLabel},
	{"task", "", readLabel},
	{"leaseTime", float64(300), integer(0, time.Second)},
	{"dedupWindowSeconds", float64(3600), integer(math.MinInt32, time.Second)},
	{"delayedProcessing", float64(0), integer(0, time.Second)},
	{"windowBuffer", float64(0), integer(0, time.Second)},
	{"minPopWaitTime", float64(0), integer(math.MinInt32, time.Millisecond)},
	{"retryLimit", float64(10), integer(0, 0)},
	{"retryDelay", float64(2000), integer(0, time.Millisecond)},
	{"retryBackoff", float64(2), readFactor},
	{"retryMaxDelay", float64(300000), integer(0, time.Millisecond)},
	{"maxDeliveries", float64(0), integer(0, 0)},
	{"onExhausted", "dlq", oneOf("dlq", "halt")},
	{"deadLetterQueue", true, readBool},
	{"dlqAfterMaxRetries", true, readBool},
	{"maxSize", float64(0), integer(0, 0)},
	{"retentionEnabled", false, readBool},
	{"retentionSeconds", float64(0), integer(0, time.Second)},
	{"completedRetentionSeconds", float64(0), integer(0, time.Second)},
	{"maxWaitTimeSeconds", float64(0), integer(0, time.Second)},
	{"encryptionEnabled", false, readBool},
	{"priority", float64(0), integer(math.MinInt32, 0)},
	{"partitionIdleSeconds", float64(0), integer(0, time.Second)},
	{"fairnessSeparator", "", readLabel},
	{"fairnessWeights", weights("{}"), readWeights},
}

// clamps has the ranges to which the broker limits a value that it has accepted.
var clamps = map[string]struct{ lowest, highest float64 }{
	"dedupWindowSeconds":   {0, math.MaxInt32},
	"minPopWaitTime":       {0, 60000},
	"retryMaxDelay":        {0, math.MaxInt32},
	"maxDeliveries":        {0, math.MaxInt32},
	"partitionIdleSeconds": {0, math.MaxInt32},
}
