package pin

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
)

// Mirror copies the history of the checkout in root to the branch main of a new repository in the
// empty folder dir. It returns the variables that make the go command fetch Queen's modules from
// there. The copy is needed because go accepts only commits that are on a branch or tag, and CI
// checks out a detached commit.
func Mirror(ctx context.Context, root, dir string) ([]string, error) {
	if _, err := run(ctx, dir, nil, "git", "init", "--quiet", "--bare", "--initial-branch=main"); err != nil {
		return nil, err
	}
	if _, err := run(ctx, root, nil, "git", "push", "--quiet", "--no-verify", dir, "HEAD:refs/heads/main"); err != nil {
		return nil, err
	}
	repository := strings.TrimSuffix(Prefix, "/")
	local := url.URL{Scheme: "file", Path: dir}
	return []string{
		"GOWORK=off", "GOPRIVATE=" + repository, "GONOPROXY=" + repository,
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url." + local.String() + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + repository,
	}, nil
}

// run runs a program in dir with additional variables, and returns its trimmed output.
func run(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s in %s: %w\n%s", program, strings.Join(args, " "), dir, err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), nil
}
