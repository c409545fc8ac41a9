// Package sqs_test checks the Amazon SQS API of built brokers, with the AWS SDK for Go, with plain
// HTTP, and with clients in other languages.
package sqs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// timeout bounds every wait for a condition.
const timeout = time.Minute

func TestMain(m *testing.M) {
	code, err := runWithKeys(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "write the access keys:", err)
	}
	os.Exit(code)
}

func runWithKeys(m *testing.M) (code int, err error) {
	dir, err := os.MkdirTemp("", "queen-sqs-")
	if err != nil {
		return 1, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "keys.json")
	if err := writeKeys(path, roleKeys()...); err != nil {
		return 1, err
	}
	return harness.MainWithSQS(m, "QUEEN_SQS_KEYS_FILE="+path), nil
}
