package harness

import (
	"strconv"
	"testing"

	"github.com/queenmq/queen/pkg/freeport"
)

// MainWithSQS is Main for a package whose shared brokers also serve the SQS API.
func MainWithSQS(m *testing.M, sharedEnv ...string) int {
	return runSuite(m, Setup{SQS: true, Env: sharedEnv})
}

func (b *Broker) reserveSQSPort() error {
	port, err := freeport.Reserve()
	if err != nil {
		return err
	}
	b.SQS = "http://" + freeport.Address(port)
	b.env = append(b.env, "QUEEN_SQS_PORT="+strconv.Itoa(port))
	return nil
}
