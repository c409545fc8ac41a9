package charttests

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/queenmq/queen/charts/tests/internal/manifest"
)

// helm template cannot look up the secrets of the cluster, so each rendering generates new ones.
func TestPodsRollToASecretThatIsGeneratedAnew(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for range 2 {
		objects := renderSet(t, "postgresql.trial=true", "auth.enabled=true")
		sums := map[string]string{}
		for _, secret := range manifest.All[*corev1.Secret](objects) {
			for key, value := range secret.Data {
				sums[key] = fmt.Sprintf("%x", sha256.Sum256([]byte("checksum:"+base64.StdEncoding.EncodeToString(value))))
			}
		}
		for _, c := range []struct {
			annotation, key string
			readers         []string
		}{
			{"checksum/auth", "jwt-secret", []string{"broker"}},
			{"checksum/hints", "gossip-key", []string{"broker", "sweeper"}},
			{"checksum/trial", "password", []string{"broker", "sweeper", "maintainer", "postgresql"}},
		} {
			require.Contains(t, sums, c.key)
			require.False(t, seen[sums[c.key]], "%s is the same in both renderings", c.key)
			seen[sums[c.key]] = true
			for _, component := range c.readers {
				pod, found := objects.Pod(component)
				require.True(t, found, component)
				require.Equal(t, sums[c.key], pod.Meta.Annotations[c.annotation], "%s of the %s", c.annotation, component)
			}
		}
	}
}
