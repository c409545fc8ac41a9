package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestBrokersWithDifferentSecretsReportASplitMesh(t *testing.T) {
	t.Parallel()
	mesh := harness.Mesh(t, 2)
	secret := func(letter string) string { return "QUEEN_SYNC_SECRET=" + strings.Repeat(letter, 32) }
	first := harness.StartOne(t, append(mesh[0], secret("a"))...)
	second := first.Sibling(t, append(mesh[1], secret("b"))...)
	await := func(missing float64) {
		harness.Eventually(t, time.Minute, "both brokers count their missing peers", func() bool {
			return first.Metric(t, "queen_mesh_missing_peers") == missing && second.Metric(t, "queen_mesh_missing_peers") == missing
		})
	}
	await(1)

	second.Terminate(t)
	second.Launch(t, secret("a"))
	await(0)
}
