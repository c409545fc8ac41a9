package harness

import (
	"bytes"
	"net/http"
	"strconv"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// Metric reads one series from a single broker. name includes the labels, exactly as they appear in
// the text format.
func (b *Broker) Metric(t testing.TB, name string) float64 {
	t.Helper()
	return metric(t, b.Client, name)
}

// metric waits for the series, because one that comes from the database is absent until a read of
// it has succeeded.
func metric(t testing.TB, c *Client, name string) float64 {
	t.Helper()
	var rest []byte
	Eventually(t, time.Minute, "the metric "+name, func() (found bool) {
		_, rest, found = bytes.Cut(scrape(t, c), []byte("\n"+name+" "))
		return found
	})
	value, _, _ := bytes.Cut(rest, []byte("\n"))
	v, err := strconv.ParseFloat(string(value), 64)
	require.NoError(t, err, name)
	return v
}

func scrape(t testing.TB, c *Client) []byte {
	t.Helper()
	a := c.Get(t, "/metrics/prometheus")
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Body
}

// Families scrapes a process and returns its metric families by name.
func Families(t testing.TB, c *Client) map[string]*dto.MetricFamily {
	t.Helper()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(scrape(t, c)))
	require.NoError(t, err)
	return families
}
