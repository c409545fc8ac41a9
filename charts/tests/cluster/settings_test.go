package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Paths relative to this directory.
const (
	root     = "../../.."
	chartDir = root + "/charts/queen"
	toolsDir = root + "/.bin"
	output   = toolsDir + "/chart-e2e"
)

const (
	// officialPostgres is the default PostgreSQL image.
	officialPostgres = "postgres:17"
	// localPostgres is the image that is built from this machine's packages.
	localPostgres = "postgres-local:e2e"
)

// settings select the cluster and the way that images reach it.
type settings struct {
	helm, kubectl string
	// loader is the command that loads each image archive. It is nil if the cluster pulls the
	// images.
	loader []string
	// tool is the helper command for a cluster without a registry. Its `image` subcommand builds an
	// image from a folder, `load` is the loader, and `metrics` starts metrics-server.
	tool string
	// registry and tag locate the images.
	registry, tag string
	postgres      string
	requireHPA    bool
}

// read loads the settings from the environment. The error lists every missing prerequisite that can
// be detected without contacting the cluster.
func read(env func(string) string, look func(string) (string, error)) (settings, error) {
	s := settings{
		tool: env("CLUSTER_TOOL"), loader: strings.Fields(env("IMAGE_LOADER")),
		registry: env("IMAGE_REGISTRY"), tag: env("IMAGE_TAG"), postgres: env("PG_IMAGE"),
	}
	var problems []error
	for _, program := range []struct {
		name string
		path *string
	}{{"helm", &s.helm}, {"kubectl", &s.kubectl}} {
		var err error
		variable := strings.ToUpper(program.name)
		if *program.path, err = find(program.name, env(variable), look); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w; install it, or set %s", program.name, err, variable))
		}
	}
	if env("KUBECONFIG") == "" {
		problems = append(problems, errors.New("a cluster: KUBECONFIG is not set. It has to be, so that no cluster is used by accident"))
	}
	switch env("REQUIRE_HPA") {
	case "", "0":
	case "1":
		s.requireHPA = true
	default:
		problems = append(problems, fmt.Errorf("REQUIRE_HPA is %q: 0 and 1 are allowed", env("REQUIRE_HPA")))
	}
	if s.tool != "" && len(s.loader) == 0 {
		s.loader = []string{s.tool, "load"}
	}
	if len(s.loader) > 0 {
		if _, err := look(s.loader[0]); err != nil {
			problems = append(problems, fmt.Errorf("the image loader: %w; IMAGE_LOADER is a command that takes the tar of an image, such as 'kind load image-archive'", err))
		}
	}
	return s, errors.Join(problems...)
}

// find looks for a program at the given location, on the PATH, and among the tools that `make`
// builds.
func find(name, given string, look func(string) (string, error)) (string, error) {
	if given != "" {
		return look(given)
	}
	path, err := look(name)
	if err == nil {
		return path, nil
	}
	made, absErr := filepath.Abs(filepath.Join(toolsDir, name))
	if absErr != nil {
		return "", absErr
	}
	if path, madeErr := look(made); madeErr == nil {
		return path, nil
	}
	return "", err
}

// requireCluster skips the test unless a cluster run was requested, and fails it if a prerequisite
// is missing.
func requireCluster(t *testing.T) *cluster {
	t.Helper()
	if os.Getenv("QUEEN_TEST_CLUSTER") != "1" {
		t.Skip("it needs a cluster: `make chart-e2e`")
	}
	s, err := read(os.Getenv, exec.LookPath)
	require.NoError(t, err, "this is missing")
	c := &cluster{settings: s, began: time.Now()}
	if out, err := c.try(t, "", s.kubectl, "get", "--raw", "/readyz", "--request-timeout=10s"); err != nil {
		require.Fail(t, "the cluster is unreachable", "KUBECONFIG is %q, and kubectl says:\n%v%s", os.Getenv("KUBECONFIG"), err, out)
	}
	out, err := c.try(t, "", s.kubectl, "auth", "can-i", "create", "namespaces")
	require.NoError(t, err, "no permission to create a namespace: %s", out)
	if s.requireHPA && s.tool == "" {
		require.NoError(t, c.servesMetrics(t), "this is missing: metrics of pods (metrics-server), which REQUIRE_HPA=1 asks for")
	}
	return c
}

// servesMetrics returns an error unless the cluster serves the metrics that autoscalers need.
func (c *cluster) servesMetrics(t *testing.T) error {
	t.Helper()
	_, err := c.try(t, "", c.kubectl, "get", "--raw", "/apis/metrics.k8s.io/v1beta1/pods?limit=1")
	return err
}

func TestSettingsNameEverythingThatIsMissing(t *testing.T) {
	t.Parallel()
	nowhere := func(name string) (string, error) { return "", fmt.Errorf("no %s", filepath.Base(name)) }
	env := map[string]string{"IMAGE_LOADER": "kind load image-archive", "REQUIRE_HPA": "yes"}
	_, err := read(func(name string) string { return env[name] }, nowhere)
	for _, missing := range []string{
		"helm: no helm; install it, or set HELM", "kubectl: no kubectl; install it, or set KUBECTL", "KUBECONFIG is not set",
		"image loader: no kind", `REQUIRE_HPA is "yes": 0 and 1 are allowed`,
	} {
		require.ErrorContains(t, err, missing)
	}
}

func TestSettingsAcceptAClusterTool(t *testing.T) {
	t.Parallel()
	everywhere := func(name string) (string, error) { return name, nil }
	env := map[string]string{"KUBECONFIG": "config", "CLUSTER_TOOL": "tool", "HELM": "other/helm"}
	got, err := read(func(name string) string { return env[name] }, everywhere)
	require.NoError(t, err)
	require.Equal(t, settings{helm: "other/helm", kubectl: "kubectl", tool: "tool", loader: []string{"tool", "load"}}, got)

	env["IMAGE_LOADER"] = "k3d image import"
	got, err = read(func(name string) string { return env[name] }, everywhere)
	require.NoError(t, err)
	require.Equal(t, []string{"k3d", "image", "import"}, got.loader)
}
