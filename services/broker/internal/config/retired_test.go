package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

func TestARetiredVariableIsAcceptedWithAWarning(t *testing.T) {
	cleanEnv(t, "QUEEN_ADMISSION_MIN", "20")
	var c config.Config
	require.NoError(t, env.Load(&c))
	log, lines := logtest.NewRecorder()
	c.Show(t.Context(), log)
	require.Contains(t, lines.String(), `has no effect and can be removed" variable=QUEEN_ADMISSION_MIN`)
	require.Equal(t, 1, strings.Count(lines.String(), "has no effect and can be removed"))
}
