package client_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func TestConsumerRepeatsAnAckByItsCode(t *testing.T) {
	t.Parallel()
	for members, requests := range map[string]int{
		`"code":"unavailable","error":"invalid offset: in a text of the database"`: 2,
		`"code":"lease_lost","error":"in other words"`:                             1,
		`"code":"of_a_later_release","error":"in other words"`:                     1,
		`"error":"without a code"`:                                                 2,
	} {
		b := &scriptedBroker{partitions: 1, each: 1, override: func(route string, n int) (int, string) {
			if route == "ack" && n == 1 {
				return http.StatusOK, `[{"success":false,` + members + `}]`
			}
			return 0, ""
		}}
		require.NoError(t, b.run(t, 10*time.Second, client.ConsumerConfig{}, succeed))
		require.Equal(t, requests, b.counts["ack"], members)
	}
}
