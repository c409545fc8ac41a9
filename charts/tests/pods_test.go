package charttests

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/queenmq/queen/charts/tests/internal/helm"
	"github.com/queenmq/queen/charts/tests/internal/manifest"
)

// eachPod runs a test on all pods of the matrix that run one of Queen's images.
func eachPod(t *testing.T, test func(t *testing.T, r rendered, pod manifest.Pod)) {
	t.Helper()
	eachRendering(t, func(t *testing.T, r rendered) {
		pods := r.objects.Pods()
		require.NotEmpty(t, pods)
		for _, pod := range pods {
			if pod.Component() != "postgresql" {
				test(t, r, pod)
			}
		}
	})
}

// The test uses the same evaluator as Kubernetes' pod security admission.
func TestPodsPassTheRestrictedSecurityStandard(t *testing.T) {
	t.Parallel()
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	require.NoError(t, err)
	restricted := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	eachRendering(t, func(t *testing.T, r rendered) {
		for _, pod := range r.objects.Pods() {
			for _, result := range evaluator.EvaluatePod(restricted, &pod.Meta, &pod.Spec) {
				require.True(t, result.Allowed, "%s: %s %s", pod.Owner, result.ForbiddenReason, result.ForbiddenDetail)
			}
		}
	})
}

// These settings go beyond the restricted standard.
func TestPodsAreHardenedBeyondTheStandard(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, r rendered, pod manifest.Pod) {
		require.False(t, *pod.Spec.AutomountServiceAccountToken, pod.Owner)
		require.False(t, *pod.Spec.EnableServiceLinks, "%s gets variables of every Service of the namespace", pod.Owner)
		require.NotEmpty(t, pod.Spec.ServiceAccountName, pod.Owner)
		require.True(t, *pod.Spec.SecurityContext.RunAsNonRoot, pod.Owner)
		if !strings.Contains(r.name, "openshift") {
			require.EqualValues(t, 65532, *pod.Spec.SecurityContext.RunAsUser, pod.Owner)
			require.EqualValues(t, 65532, *pod.Spec.SecurityContext.RunAsGroup, pod.Owner)
		} else {
			require.Nil(t, pod.Spec.SecurityContext.RunAsUser, pod.Owner)
			require.Nil(t, pod.Spec.SecurityContext.RunAsGroup, pod.Owner)
			require.Nil(t, pod.Spec.SecurityContext.FSGroup, pod.Owner)
		}
		require.Equal(t, corev1.SeccompProfileTypeRuntimeDefault, pod.Spec.SecurityContext.SeccompProfile.Type, pod.Owner)
		for i := range pod.Spec.Containers {
			security := pod.Spec.Containers[i].SecurityContext
			require.True(t, *security.ReadOnlyRootFilesystem, pod.Owner)
			require.False(t, *security.AllowPrivilegeEscalation, pod.Owner)
			require.Equal(t, []corev1.Capability{"ALL"}, security.Capabilities.Drop, pod.Owner)
			require.Empty(t, security.Capabilities.Add, pod.Owner)
			require.Empty(t, pod.Spec.Containers[i].Command, "%s: the image's entrypoint is the service", pod.Owner)
		}
	})
}

// The spool volume must belong to the process's group, or the broker cannot write to it.
func TestVolumesBelongToTheProcess(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		if len(pod.Volumes) > 0 {
			require.NotNil(t, pod.Spec.SecurityContext.FSGroup, pod.Owner)
			require.Equal(t, *pod.Spec.SecurityContext.RunAsGroup, *pod.Spec.SecurityContext.FSGroup)
		}
	})
}

func TestPodsUseTheirServiceImage(t *testing.T) {
	t.Parallel()
	reference := regexp.MustCompile(`^([a-z0-9.-]+/)?queenmq/queen-(broker|maintainer|sweeper)(:[A-Za-z0-9_][\w.-]*|@sha256:[0-9a-f]{64})$`)
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		image := pod.Spec.Containers[0].Image
		require.Regexp(t, reference, image)
		require.NotContains(t, image, ":latest")
		want := pod.Component()
		if !pod.Service {
			want = "broker" // The broker's image provides migrate and check.
		}
		require.Contains(t, image, "queen-"+want, pod.Owner)
	})
}

// Only the readiness probe may depend on the database. A liveness probe that did would restart
// every pod during an outage.
func TestServicesAreProbed(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		container := pod.Spec.Containers[0]
		probes := map[string]*corev1.Probe{
			"/ready": container.ReadinessProbe, "/live": container.LivenessProbe, "/live ": container.StartupProbe,
		}
		for path, probe := range probes {
			if !pod.Service {
				require.Nil(t, probe, "%s is a one-off pod", pod.Owner)
				continue
			}
			require.NotNil(t, probe, "%s: no probe of %s", pod.Owner, path)
			require.NotNil(t, probe.HTTPGet, pod.Owner)
			require.Equal(t, strings.TrimSpace(path), probe.HTTPGet.Path, pod.Owner)
			require.Equal(t, "ops", probe.HTTPGet.Port.String(), "%s: probes belong on the operations port", pod.Owner)
			_, found := pod.Port("ops", corev1.ProtocolTCP)
			require.True(t, found, pod.Owner)
			require.Zero(t, probe.InitialDelaySeconds, "%s: the startup probe makes delays unnecessary", pod.Owner)
			require.NotZero(t, probe.PeriodSeconds, pod.Owner)
			require.NotZero(t, probe.FailureThreshold, pod.Owner)
		}
	})
}

func TestProbesReachTheOperationsListener(t *testing.T) {
	t.Parallel()
	for component, number := range map[string]int32{"broker": 6640, "maintainer": 6641, "sweeper": 6642} {
		pod, found := render(t, scenarios(t)[0], newestKube).objects.Pod(component)
		require.True(t, found, component)
		port, _ := pod.Port("ops", corev1.ProtocolTCP)
		require.Equal(t, number, port, component)
		require.Equal(t, fmt.Sprintf(":%d", number), pod.Env()["QUEEN_OPS_ADDR"].Value, component)
	}
}

func TestPodsDeclareResources(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		for i := range pod.Spec.Containers {
			resources := pod.Spec.Containers[i].Resources
			require.Positive(t, resources.Requests.Cpu().MilliValue(), pod.Owner)
			require.Positive(t, resources.Requests.Memory().Value(), pod.Owner)
			require.GreaterOrEqual(t, resources.Limits.Memory().Value(), resources.Requests.Memory().Value(), pod.Owner)
			require.NotContains(t, resources.Limits, corev1.ResourceCPU, "%s would be throttled", pod.Owner)
		}
	})
}

// GOMEMLIMIT must be 90% of the memory limit, in whatever unit the limit is given.
func TestGoMemoryLimitFollowsThePodLimit(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		if !pod.Service {
			return
		}
		limit := pod.Spec.Containers[0].Resources.Limits.Memory().Value()
		require.Equal(t, fmt.Sprint(limit*90/100), pod.Env()["GOMEMLIMIT"].Value, pod.Owner)
	})
}

func TestPodsHaveTheLabelsOfTheirSelectors(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		for _, label := range []string{"name", "instance", "component", "version", "part-of"} {
			require.NotEmpty(t, pod.Meta.Labels["app.kubernetes.io/"+label], "%s: no label %s", pod.Owner, label)
		}
		if pod.Selector != nil {
			require.True(t, pod.Matches(pod.Selector), pod.Owner)
		}
		for _, spread := range pod.Spec.TopologySpreadConstraints {
			require.True(t, pod.Matches(spread.LabelSelector), "%s: the spread constraint must select its own pods", pod.Owner)
		}
	})
}

// Selectors are immutable, so they may depend only on the names, and never on other values or the
// chart's version.
func TestSelectorsDependOnlyOnNames(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, r rendered, pod manifest.Pod) {
		if pod.Selector == nil {
			return
		}
		name := "queen"
		if strings.Contains(r.name, "full") {
			name = "other" // This scenario sets nameOverride.
		}
		require.Empty(t, pod.Selector.MatchExpressions, pod.Owner)
		require.Equal(t, map[string]string{
			"app.kubernetes.io/name":      name,
			"app.kubernetes.io/instance":  "queen",
			"app.kubernetes.io/component": pod.Component(),
		}, maps.Clone(pod.Selector.MatchLabels), pod.Owner)
	})
}

func TestPodsAreSpread(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, r rendered, pod manifest.Pod) {
		if !pod.Service || strings.HasPrefix(r.name, "examples/") {
			return // The examples may use hard constraints.
		}
		var keys []string
		for _, spread := range pod.Spec.TopologySpreadConstraints {
			keys = append(keys, spread.TopologyKey)
			require.Equal(t, corev1.ScheduleAnyway, spread.WhenUnsatisfiable, "%s might not be scheduled", pod.Owner)
		}
		require.Equal(t, []string{"kubernetes.io/hostname", "topology.kubernetes.io/zone"}, keys, pod.Owner)
	})
}

func TestGracePeriodCoversTheDrain(t *testing.T) {
	t.Parallel()
	eachPod(t, func(t *testing.T, _ rendered, pod manifest.Pod) {
		if !pod.Service {
			return
		}
		env := pod.Env()
		drain := milliseconds(t, env["QUEEN_SHUTDOWN_TIMEOUT_MS"].Value)
		if pod.Component() == "broker" {
			drain += milliseconds(t, env["QUEEN_SHUTDOWN_DELAY_MS"].Value)
		}
		require.GreaterOrEqual(t, *pod.Spec.TerminationGracePeriodSeconds*1000, drain+10_000, pod.Owner)
		require.Nil(t, pod.Spec.Containers[0].Lifecycle, "%s: the image has no shell for hooks", pod.Owner)
	})
}

func milliseconds(t *testing.T, text string) int64 {
	t.Helper()
	var number int64
	_, err := fmt.Sscan(text, &number)
	require.NoError(t, err)
	return number
}

// Helm reads a number as an integer from --set, and as a float from a values file.
func TestTagsOfDigitsAreKept(t *testing.T) {
	t.Parallel()
	objects := renderAny(t, helm.Rendering{Values: helm.Values{
		YAML: "{image: {tag: 9007199254740991}, sweeper: {image: {tag: 0}}}",
		Set:  []string{"database.existingSecret=x", "broker.image.tag=202612270415001234"},
	}})
	for component, image := range map[string]string{
		"broker": "broker:202612270415001234", "check": "broker:202612270415001234",
		"maintainer": "maintainer:9007199254740991", "sweeper": "sweeper:0",
	} {
		pod, _ := objects.Pod(component)
		require.Equal(t, "queenmq/queen-"+image, pod.Spec.Containers[0].Image)
	}
	for tag, message := range map[string]string{"9007199254740993": "Put it in quotes", "1.10": "at '/image/tag': got number"} {
		_, err := helm.Rendering{Values: helm.Values{YAML: "image: {tag: " + tag + "}", Set: []string{"database.existingSecret=x"}}}.Template()
		require.ErrorContains(t, err, message)
	}
}
