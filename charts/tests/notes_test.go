package charttests

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
)

var update = flag.Bool("update", false, "regenerate testdata/notes")

// The notes are compared with the golden files in testdata/notes.
func TestNotesMatchGoldenFiles(t *testing.T) {
	t.Parallel()
	server := helm.NewServer(t, "1.37", nil)
	file := func(name string) helm.Values {
		return helm.Values{Files: []string{filepath.Join(helm.ChartDir, "ci", name+"-values.yaml")}}
	}
	for name, values := range map[string]helm.Values{
		"defaults":       {Set: []string{"database.existingSecret=x"}},
		"trial-database": file("trial"),
		"trial":          {Set: []string{"database.url=postgres://u:p@queen-pgbouncer:6432/queen"}},
		"job":            file("job"), "none": file("none"), "spool": file("spool"), "edge": file("edge"),
		"monitoring": file("monitoring"), "brokers-only": file("brokers-only"), "full": file("full"), "oidc": file("oidc"),
		"secure": {Files: []string{filepath.Join(helm.ChartDir, "examples", "secure.yaml")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := notes(t, server, values)
			golden := filepath.Join("testdata", "notes", name+".txt")
			if *update {
				require.NoError(t, os.MkdirAll(filepath.Dir(golden), 0o750))
				require.NoError(t, os.WriteFile(golden, []byte(got), 0o600))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			require.Equal(t, string(want), got, "regenerate with: go test ./charts/tests -run Notes -update")
		})
	}
}

func TestDefaultsProduceNoWarnings(t *testing.T) {
	t.Parallel()
	server := helm.NewServer(t, "1.37", nil)
	require.NotContains(t, notes(t, server, helm.Values{Set: []string{"database.existingSecret=x"}}), "WARNING")
}

// Each case sets the values that trigger one warning.
func TestNotesWarn(t *testing.T) {
	t.Parallel()
	server := helm.NewServer(t, "1.37", nil)
	for name, c := range map[string]struct {
		set     []string
		warning string
	}{
		"of a password among the values":    {[]string{"database.url=postgres://u:p@h/d?sslmode=require"}, "Helm stores it in the release"},
		"of poolers":                        {[]string{"database.url=postgres://u:p@h:6432/d?sslmode=require"}, "must use session mode"},
		"of no maintainer":                  {[]string{"database.existingSecret=x", "maintainer.enabled=false"}, "nothing is ever deleted"},
		"of no sweeper":                     {[]string{"database.existingSecret=x", "sweeper.enabled=false"}, "timers wait"},
		"of an open node port":              {[]string{"database.existingSecret=x", "auth.enabled=false", "service.type=NodePort"}, "Authentication is off. Anyone who can reach the NodePort Service"},
		"of an open load balancer":          {[]string{"database.existingSecret=x", "auth.enabled=false", "service.type=LoadBalancer"}, "Authentication is off. Anyone who can reach the LoadBalancer Service"},
		"of webhooks without tokens":        {[]string{"database.existingSecret=x", "auth.enabled=false", "webhooks.allow=public"}, "Webhooks are on and authentication is off"},
		"of SQS keys without tokens":        {[]string{"database.existingSecret=x", "auth.enabled=false", "sqs.enabled=true", "sqs.keysSecret.name=y"}, "protect only the SQS port"},
		"of a test without a token":         {[]string{"database.existingSecret=x", "auth.audience=queen", "auth.jwks.url=https://id"}, "set tests.tokenSecret.name"},
		"of a test without a certificate":   {[]string{"database.existingSecret=x", "tls.existingSecret=y", "tls.clientCASecret.name=z"}, "Set tests.clientCertSecret"},
		"of a spool":                        {[]string{"database.existingSecret=x", "spool.enabled=true", "spool.volume.size=1Gi", "broker.autoscaling.behavior.scaleDown.selectPolicy=Max"}, "could not drain stays on its volume"},
		"of deleted spools":                 {[]string{"database.existingSecret=x", "spool.enabled=true", "spool.volume.size=1Gi", "spool.volume.whenScaled=Delete"}, "deletes the buffered messages"},
		"of no memory for the spool":        {[]string{"database.existingSecret=x", "spool.enabled=true", "spool.volume.size=1Gi", "broker.resources.limits.memory=256Mi"}, "at least 284Mi"},
		"of no memory for ephemeral queues": {[]string{"database.existingSecret=x", "broker.memory.ephemeralMiB=0"}, "reject all messages"},
		"of separate ephemeral queues":      {[]string{"database.existingSecret=x", "hints.enabled=false"}, "its own ephemeral queues"},
		"of no broker":                      {[]string{"database.existingSecret=x", "broker.replicas=0"}, "No broker applies the schema"},
		"of a budget that blocks drains":    {[]string{"database.existingSecret=x", "broker.pdb.minAvailable=51%"}, "broker.pdb.minAvailable allows no eviction"},
		"of a foreign global":               {[]string{"database.existingSecret=x", "global.config.mail.host=h"}, "global.config"},
		"of a route to /internal/":          {[]string{"database.existingSecret=x", "gateway.enabled=true", "gateway.parentRefs[0].name=g", "gateway.matches[0].method=GET"}, "gateway.matches publishes /internal/"},
		"of a cell with its own tokens":     {[]string{"database.existingSecret=x", "auth.enabled=true", "cell=b"}, "all cells use one secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text := notes(t, server, helm.Values{Set: c.set})
			require.Contains(t, text, "WARNING")
			require.Contains(t, text, c.warning)
		})
	}
}

// install returns the objects that Helm would create in the server's cluster.
func install(t *testing.T, server *helm.Server, values helm.Values) manifest.Objects {
	t.Helper()
	text, err := server.Install(helm.Rendering{Values: values})
	require.NoError(t, err)
	_, text, _ = strings.Cut(text, "\nMANIFEST:\n")
	text, _, _ = strings.Cut(text, "\nNOTES:\n")
	objects, err := manifest.Parse(text)
	require.NoError(t, err)
	return objects
}

func notes(t *testing.T, server *helm.Server, values helm.Values) string {
	t.Helper()
	text, err := server.Install(helm.Rendering{Values: values})
	require.NoError(t, err)
	_, found, ok := strings.Cut(text, "\nNOTES:\n")
	require.True(t, ok, text)
	return found
}
