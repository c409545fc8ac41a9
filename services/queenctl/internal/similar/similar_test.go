package similar

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTypoTellsMisspellingsFromSiblings(t *testing.T) {
	t.Parallel()
	names := []string{"billing", "worker-1", "mail", "g"}
	for word, want := range map[string]string{
		"biling": "billing", "Billing": "billing", "billnig": "billing", "bilin": "", "bill1ng": "billing", "worker_1": "worker-1", "wroker-1": "worker-1",
		"billing-v2": "", "billing2": "", "billing-audit": "", "worker-2": "", "bill": "", "h": "",
	} {
		require.Equal(t, want, Typo(word, names), word)
	}
}
