// Package pin checks the version at which the server's module requires the Go SDK.
//
// `go install` rejects a module with replace directives, so that version must be a commit that
// exists: the pinned commit. In the checkout, go.work uses the working tree instead.
package pin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Prefix is the start of the paths of all of Queen's packages.
const Prefix = "github.com/queenmq/queen/"

const sdkFolder = "pkg/client"

type module struct{ Path, Version string }

// Check returns an error unless go.mod in root requires the SDK at a commit that is in the history of
// the checkout and has today's code. Otherwise an installed binary would differ from the tested one.
func Check(ctx context.Context, root string) error {
	text, err := run(ctx, root, nil, "go", "mod", "edit", "-json", "go.mod")
	if err != nil {
		return err
	}
	var file struct {
		Require []module
		Replace []struct{ Old module }
	}
	if err := json.Unmarshal([]byte(text), &file); err != nil {
		return err
	}
	if len(file.Replace) > 0 {
		return fmt.Errorf("go.mod replaces %s, which go install rejects; remove the directive", file.Replace[0].Old.Path)
	}
	i := slices.IndexFunc(file.Require, func(m module) bool { return m.Path == Prefix+sdkFolder })
	if i < 0 {
		return errors.New("go.mod does not require the Go SDK; run make pin")
	}
	version := file.Require[i].Version
	commit := version[strings.LastIndex(version, "-")+1:]
	if _, err := run(ctx, root, nil, "git", "merge-base", "--is-ancestor", commit, "HEAD"); err != nil {
		return fmt.Errorf("the Go SDK is pinned to %s, which is not in this history; run make pin, or git fetch --unshallow in a shallow clone", commit)
	}
	changed, err := run(ctx, root, nil, "git", "diff", "--name-only", commit, "--", sdkFolder+"/*.go", sdkFolder+"/go.mod", ":!*_test.go")
	if err != nil {
		return err
	}
	if changed != "" {
		return fmt.Errorf("the Go SDK is pinned to %s, and these files have changed since; commit them, run make pin, and commit its changes:\n%s", commit, changed)
	}
	return nil
}
