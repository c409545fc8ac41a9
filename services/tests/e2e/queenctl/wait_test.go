package queenctl_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWaitExitsWithTheStateOfTheGroup(t *testing.T) {
	o := withOrders(t)
	o.PushEach(t, "jobs", "p", 2)
	o.sh("wait jobs --cg crm --for 0", 1, `"crm"`)
	o.sh("wait jobs --cg crm --for 61m", 1, "an hour")
	got := o.Pop(t, "jobs", "consumerGroup=crm&subscriptionMode=all&batch=2")
	o.sh("wait jobs --cg crm --for 10ms", 2, "not passed")
	o.AckOK(t, "crm", got.Messages[0].Ack("completed"), got.Messages[1].Ack("dlq"))
	o.prints("wait jobs --cg crm --partition p --offset 0 -o jsonpath=.state", "completed")
	o.sh("wait jobs --cg crm", 1, "--allow-skipped")
	require.Contains(t, o.sh("wait jobs --cg crm --allow-skipped", 0).stdout, "skipped")
	o.sh("wait jobs --cg crm --offset 0", 1, "partition")
	o.sh("wait jbos --cg crm", 1, `"jbos"`)
}
