package harness

import (
	"io"
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
)

// MainWithSQS is Main for a package whose shared brokers also serve the SQS API.
func MainWithSQS(m *testing.M, sharedEnv ...string) int {
	return runSuite(m, Setup{SQS: true, Env: sharedEnv})
}

// CallSQS sends an unsigned request in the Query protocol, requires a status, and returns the XML.
func (b *Broker) CallSQS(t testing.TB, query string, status int) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, b.SQS+"/?"+query, http.NoBody)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, status, response.StatusCode, "%s: %s", query, body)
	return string(body)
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
