package store

import (
	"os"
	"testing"

	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }
