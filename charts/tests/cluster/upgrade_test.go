package cluster_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	goruntime "runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testUpgrade installs the last release from its own chart as the checklist says, upgrades it as the
// manual says, and rolls it back. One token from before the upgrade serves throughout.
func testUpgrade(t *testing.T, c *cluster) {
	chart, tag := c.loadLastRelease(t)
	r := c.newRelease("upgraded", "database.existingSecret="+secretOf(upgradeDatabase, owner))
	r.chart, r.files = chart, append(r.files, chart+"/examples/production.yaml")
	r.install(t, minBrokers, "image.tag="+tag)
	r.requireVersion(t, tag)
	r.token = r.adminToken(t)
	r.pushWithToken(t, "stored by the last release")

	for _, values := range []string{"--reset-then-reuse-values", "--reuse-values"} {
		l := r.startLoad(t, r, "upgrade", steady)
		r.runHelm(t, r.upgradeArgs(values)...)
		r.requireHealthy(t)
		l.finish(t)
		r.requireVersion(t, c.tag)
		r.requireOneMesh(t)
		r.test(t)
		r.requirePopWithToken(t, "stored by the last release")
		r.pushWithToken(t, "stored by this version")

		l = r.startLoad(t, r, "downgrade", steady)
		r.rollback(t, 1)
		l.finish(t)
		r.requireVersion(t, tag)
		r.requireOneMesh(t)
		r.test(t)
		r.requirePopWithToken(t, "stored by this version")
		r.pushWithToken(t, "stored by the last release")
	}
	testUninstall(t, r)
}

// testStoppedUpgrades installs the last release without tokens, without TLS to its database, and with a
// queue that encrypts without a key. It then takes each step that a failed upgrade names.
func testStoppedUpgrades(t *testing.T, c *cluster) {
	const reset = "--reset-then-reuse-values"
	chart, tag := c.loadLastRelease(t)
	url := fmt.Sprintf("database.url=postgres://%s:owner@postgres/%s", owner, stoppedDatabase)
	r := c.newRelease("stopped", url)
	r.chart = chart
	r.install(t, minBrokers, "image.tag="+tag)
	r.forward(t, nil)("", "/api/v1/configure", `{"queue":"cards","options":{"encryptionEnabled":true}}`, http.StatusOK)
	r.pushWithToken(t, "stored by the last release")

	before := r.state(t)
	stopped := func(step, values string, set ...string) {
		out, err := r.try(t, "", r.helm, append(r.upgradeArgs(values, set...), "--namespace", r.namespace)...)
		require.Error(t, err, out)
		_, message, _ := strings.Cut(err.Error(), "\n") // the first line is the command
		require.Contains(t, message, step)
		require.NotContains(t, message, "QUEEN_BIND_ADDR", "a list of all settings hides the step")
		require.Equal(t, before, r.state(t))
		r.logf(t, "stopped: %s", strings.TrimSpace(message))
	}
	stopped("set auth.enabled=true", "--values=testdata/values.yaml", url)
	stopped("set auth.enabled=true", reset)
	stopped("set auth.enabled=true", "--reuse-values")
	stopped("set auth.audience", reset, "auth.enabled=true", "auth.jwks.url=https://keys.invalid")
	stopped("sslmode=disable", reset, "auth.enabled=false")
	url += "?sslmode=disable"
	stopped("QUEEN_ENCRYPTION_KEY", reset, "auth.enabled=true", url)

	r.kube(t, "create", "secret", "generic", "stopped-key", "--from-literal=encryption-key="+strings.Repeat("1a", 32))
	steps := []string{"auth.enabled=true", url, "encryption.existingSecret=stopped-key", "auth.claims.queues=queues"}
	stopped("add queues-claim", reset, steps...)
	r.runHelm(t, r.upgradeArgs(reset, append(steps, "preflight.confirm={queues-claim}")...)...)
	r.requireHealthy(t)
	r.requireVersion(t, c.tag)
	r.token = r.tokenFromNotes(t)
	r.requirePopWithToken(t, "stored by the last release")
	r.test(t)
	testUninstall(t, r)
}

// upgradeArgs returns the arguments of an upgrade to this checkout. values is the flag that selects the values.
func (r *release) upgradeArgs(values string, set ...string) []string {
	return []string{"upgrade", r.name, chartDir, values, "--set", strings.Join(append(set, "image.tag="+r.tag), ","), "--wait", "--timeout", timeout.String()}
}

// state changes with the release's pods, workloads and secrets, and with the functions of its schema.
func (r *release) state(t *testing.T) string {
	t.Helper()
	selector := r.selector("") + ",app.kubernetes.io/component!=preflight"
	return r.kube(t, "get", "pods,deployments,secrets", "--selector", selector, "--output", "custom-columns=:.metadata.uid,:.metadata.generation,:.data") +
		r.sql(t, stoppedDatabase, "SELECT count(*), max(xmin::text::bigint) FROM pg_proc WHERE pronamespace = 'queen'::regnamespace")
}

// loadLastRelease builds and loads the images of the newest recorded release, and returns the folder of
// its chart and their tag.
func (c *cluster) loadLastRelease(t *testing.T) (chart, tag string) {
	t.Helper()
	if len(c.loader) == 0 {
		t.Skip("the images of the last release need an IMAGE_LOADER")
	}
	releases, err := os.ReadFile(root + "/services/internal/schema/testdata/released.txt")
	require.NoError(t, err)
	words := strings.Fields(string(releases))
	commit := words[len(words)-1]

	source, images, tag := t.TempDir(), t.TempDir(), "released-"+commit
	archive := filepath.Join(t.TempDir(), "source.tar")
	c.run(t, "git", "-C", root, "archive", "--output", archive, commit)
	c.run(t, "tar", "-xf", archive, "-C", source)
	args := []string{"-source", source, "-out", images, "-platforms", "linux/" + goruntime.GOARCH, "-version", tag, "-revision", commit}
	for _, service := range []string{broker, maintainer, sweeper} {
		args = append(args, "queenmq/queen-"+service+"=github.com/queenmq/queen/services/"+service)
	}
	c.run(t, toolsDir+"/image", args...)
	c.loadArchives(t, images)
	return filepath.Join(source, "charts/queen"), tag
}

// requireVersion asks the program in each pod, because a tag alone does not show what an image holds.
func (r *release) requireVersion(t *testing.T, version string) {
	t.Helper()
	for service, pods := range r.allNames(t) {
		for _, pod := range pods {
			require.Contains(t, r.kube(t, "exec", pod, "--", "/ko-app/"+service, "--version"), version, pod)
		}
	}
}
