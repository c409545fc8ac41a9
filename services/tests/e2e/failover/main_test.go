// Package failover_test runs the services on a primary and a standby that fail and change roles.
package failover_test

import (
	"os"
	"testing"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
