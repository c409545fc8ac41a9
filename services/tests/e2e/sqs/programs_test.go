package sqs_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/process"
)

// python is the interpreter that sees Debian's packages. Those of Debian 12 speak the Query protocol.
const python = "/usr/bin/python3"

// needCommand skips the test if a command fails. In CI it fails the test instead.
func needCommand(t *testing.T, what, program string, args ...string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("needs %s: run make client-test", what)
	}
	output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("needs %s", what)
	}
	require.NoError(t, err, "needs %s: %s", what, output)
}

// startProgram runs a program with the client's key and broker until the test ends. It inherits no
// variables and no home folder, so that it finds no other credentials, endpoint or proxy.
func (c *client) startProgram(t *testing.T, program string, args ...string) *process.Process {
	t.Helper()
	p, err := process.Start(program, program, []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "SQS_ENDPOINT=" + c.origins[0], "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + c.key.ID, "AWS_SECRET_ACCESS_KEY=" + c.key.Secret, "AWS_REGION=" + region, "AWS_DEFAULT_REGION=" + region,
	}, t.Output(), args...)
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// runProgram is startProgram for a program that must end successfully.
func (c *client) runProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	p := c.startProgram(t, program, args...)
	ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
	defer cancel()
	context.AfterFunc(ctx, p.Kill)
	require.NoError(t, p.Err())
}

func TestBoto3(t *testing.T) {
	t.Parallel()
	needCommand(t, "python3-boto3", python, "-c", "import boto3")
	shared(t).api.runProgram(t, python, "testdata/boto3_checks.py")
}

func TestACeleryWorkerRunsTasksWhileItHoldsScheduledOnes(t *testing.T) {
	t.Parallel()
	needCommand(t, "python3-boto3, python3-celery and python3-pycurl", python, "-c", "import boto3, celery, pycurl")
	const script, scheduled, immediate = "testdata/celery_app.py", 150, 10
	c, prefix := shared(t).as(t, roleKey("read-write")), uniqueName()+"-"
	results := c.create(t, prefix+"results", attrs{"VisibilityTimeout": "3600"})
	c.runProgram(t, python, script, prefix, "send", strconv.Itoa(scheduled), "1500")
	tasks := c.create(t, prefix+"celery", attrs{"VisibilityTimeout": "1800"})
	require.Equal(t, counts{visible: scheduled}, tasks.counts(t))

	worker := c.startProgram(t, python, script, prefix, "work")
	tasks.awaitCounts(t, counts{inFlight: scheduled})
	c.runProgram(t, python, script, prefix, "send", strconv.Itoa(immediate), "0")
	require.ElementsMatch(t, numbered("<é> ", immediate), bodiesOf(results.await(t, immediate)))
	tasks.awaitCounts(t, counts{inFlight: scheduled})

	// The worker releases its tasks when it stops. Its last receive is still open, and may take a batch again.
	require.NoError(t, worker.Stop())
	left := tasks.counts(t)
	require.Equal(t, scheduled, left.visible+left.inFlight)
	require.LessOrEqual(t, left.inFlight, 10)
	require.Empty(t, results.receive(t, 10))
}

func TestSQSConsumer(t *testing.T) {
	t.Parallel()
	needCommand(t, "Node.js and npm", "npm", "--version")
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata")))
	npm := exec.CommandContext(t.Context(), "npm", "ci", "--prefer-offline")
	npm.Dir = dir
	output, err := npm.CombinedOutput()
	require.NoError(t, err, "%s", output)
	shared(t).api.runProgram(t, "node", filepath.Join(dir, "consumer.mjs"))
}
