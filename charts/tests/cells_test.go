package charttests

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
)

const sharedHost = "queen.example.com"

// renderCell renders one cell of the example, as a release of the same name.
func renderCell(t *testing.T, name string, set ...string) manifest.Objects {
	t.Helper()
	file := filepath.Join(helm.ChartDir, "examples", name+".yaml")
	return renderAny(t, helm.Rendering{Release: name, Values: helm.Values{Files: []string{file}, Set: set}})
}

// validRoutes returns the routes, after checking the limits of Gateway API 1.0 and that all names differ.
func validRoutes(t *testing.T, objects manifest.Objects) []*gatewayv1.HTTPRoute {
	t.Helper()
	names := map[string]bool{}
	for _, object := range objects {
		require.False(t, names[object.Name()], object.Name())
		names[object.Name()] = true
	}
	routes := manifest.All[*gatewayv1.HTTPRoute](objects)
	for _, route := range routes {
		require.LessOrEqual(t, len(route.Spec.Hostnames), 16)
		require.LessOrEqual(t, len(route.Spec.Rules), 16)
		for _, rule := range route.Spec.Rules {
			require.LessOrEqual(t, len(rule.Matches), 8)
			require.EqualValues(t, "75s", *rule.Timeouts.Request)
		}
	}
	return routes
}

// precedence ranks a match as Gateway API does: an exact path, then the longest prefix, then the
// most headers. It is 0 if the request does not match.
func precedence(match gatewayv1.HTTPRouteMatch, path, tenant string) int {
	for _, header := range match.Headers {
		if header.Name != "x-queen-tenant" || header.Value != tenant {
			return 0
		}
	}
	switch value, exact := *match.Path.Value, *match.Path.Type == gatewayv1.PathMatchExact; {
	case exact && value == path:
		return 10000 + len(match.Headers)
	case !exact && strings.HasPrefix(path+"/", value+"/"):
		return 100*len(value) + len(match.Headers)
	}
	return 0
}

// backends returns the Services of a request's best matches, joined by commas.
func backends(routes []*gatewayv1.HTTPRoute, host, path, tenant string) string {
	best, found := 1, map[int][]string{}
	for _, route := range routes {
		if !slices.Contains(route.Spec.Hostnames, gatewayv1.Hostname(host)) {
			continue
		}
		for _, rule := range route.Spec.Rules {
			for _, match := range rule.Matches {
				rank := precedence(match, path, tenant)
				best, found[rank] = max(best, rank), append(found[rank], string(rule.BackendRefs[0].Name))
			}
		}
	}
	return strings.Join(found[best], ",")
}

func numbered(format string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf(format, i)
	}
	return all
}

func TestRoutesByHeaderTakePrecedenceOverTheDefaultCell(t *testing.T) {
	t.Parallel()
	a := renderCell(t, "cell-a")
	for count, wantRoutes := range map[int]int{1: 1, 16: 1, 17: 2, 200: 13} {
		tenants := numbered("3F2b8c1e-5a47-4d09-9e61-%012d", count)
		routes := validRoutes(t, slices.Concat(a, renderCell(t, "cell-b", "gateway.tenants={"+strings.Join(tenants, ",")+"}")))
		require.Len(t, routes, 1+wantRoutes)
		for _, path := range []string{"/api/v1/push", "/streams/v1/cycle", "/auth/me", "/health"} {
			for _, tenant := range tenants {
				require.Equal(t, "cell-b-queen-broker", backends(routes, sharedHost, path, strings.ToLower(tenant)))
				require.Equal(t, "cell-b-queen-broker", backends(routes, sharedHost, path, strings.ToUpper(tenant)))
			}
			require.Equal(t, "cell-a-queen-broker", backends(routes, sharedHost, path, "another"))
		}
		require.Equal(t, "cell-a-queen-broker", backends(routes, sharedHost, "/", strings.ToLower(tenants[0])))
		require.Empty(t, backends(routes, sharedHost, "/internal/api", strings.ToLower(tenants[0])))
	}
}

func TestRoutesByHostName(t *testing.T) {
	t.Parallel()
	for count, wantRoutes := range map[int]int{16: 1, 17: 2} {
		hosts := numbered("t%d."+sharedHost, count)
		routes := validRoutes(t, renderCell(t, "cell-b", "gateway.tenants=null", "gateway.hostnames={"+strings.Join(hosts, ",")+"}"))
		require.Len(t, routes, wantRoutes)
		for _, host := range hosts {
			require.Equal(t, "cell-b-queen-broker", backends(routes, host, "/api/v1/push", ""))
		}
		require.Empty(t, backends(routes, sharedHost, "/api/v1/push", ""))
	}
}

func TestCellsInOneNamespaceShareKeysButNoMesh(t *testing.T) {
	t.Parallel()
	a, b := renderCell(t, "cell-a"), renderCell(t, "cell-b")
	for _, service := range manifest.All[*corev1.Service](a) {
		for _, pod := range b.Pods() {
			require.False(t, pod.Matches(&metav1.LabelSelector{MatchLabels: service.Spec.Selector}), service.Name)
		}
	}
	first, _ := a.Pod("broker")
	second, _ := b.Pod("broker")
	for _, name := range []string{"JWT_SECRET", "JWT_TENANT_CLAIM", "QUEEN_ENCRYPTION_KEY"} {
		require.Contains(t, first.Env(), name)
		require.Equal(t, first.Env()[name], second.Env()[name])
	}
	for _, name := range []string{"QUEEN_SYNC_SECRET", "QUEEN_MESH_PEERS"} {
		require.NotEqual(t, first.Env()[name], second.Env()[name], name)
	}
	require.Equal(t, "b", second.Meta.Labels["queen-cell"])
}

func TestBadValuesOfCellsAreRejected(t *testing.T) {
	t.Parallel()
	for set, text := range map[string]string{
		"cell=a b":                        rejectedBySchema,
		"cell=" + strings.Repeat("a", 64): rejectedBySchema,
		"gateway.tenants={acme}":          rejectedBySchema,
		"gateway.tenants={3f2b8c1e-5a47-4d09-9e61-7c0d2b9a4f10},gateway.matches[0].headers[0].name=X-Queen-Tenant": "Remove it from gateway.matches",
	} {
		_, err := helm.Rendering{Values: helm.Values{Set: []string{"database.existingSecret=x", set}}}.Template()
		require.ErrorContains(t, err, text, set)
	}
	renderCell(t, "cell-b", "cell="+strings.Repeat("a", 63))
}

func TestTheSplitJobFitsTheSecondCell(t *testing.T) {
	t.Parallel()
	job, err := os.ReadFile(filepath.Join(helm.ChartDir, "examples", "cell-split.yaml"))
	require.NoError(t, err)
	cell := renderCell(t, "cell-b")
	broker, _ := cell.Pod("broker")
	require.Contains(t, string(job), "image: "+broker.Spec.Containers[0].Image+"\n")
	require.Contains(t, string(job), "@"+broker.Env()["PG_HOST"].Value+"/")
	require.Contains(t, string(job), "--tenant="+validRoutes(t, cell)[0].Spec.Rules[0].Matches[0].Headers[0].Value+"\n")
}
