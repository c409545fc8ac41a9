package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// debianSource holds nfpm's configuration and the files that it names.
const debianSource = "deploy/debian"

// writeDebian builds the Debian package of an architecture.
func writeDebian(ctx context.Context, o options, arch string, programs, docs []file) error {
	version := semverOf(o.version, o.created).debian()
	changelog, err := debianChangelog(version, o.created)
	if err != nil {
		return err
	}
	stage, err := os.MkdirTemp("", "queen-deb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)
	if err := errors.Join(
		os.CopyFS(stage, os.DirFS(debianSource)),
		writeFiles(filepath.Join(stage, "bin"), programs...),
		writeFiles(filepath.Join(stage, "doc"), docs...),
		writeFiles(filepath.Join(stage, "doc"), changelog),
	); err != nil {
		return err
	}
	// The name has the archives' version. GitHub would rename a file with a tilde and break its checksum.
	target, err := filepath.Abs(filepath.Join(o.out, fmt.Sprintf("queen_%s_%s.deb", o.version, arch)))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, o.nfpm, "package", "--packager", "deb", "--target", target)
	cmd.Dir = stage
	cmd.Env = append(os.Environ(), "DEB_ARCH="+arch, "DEB_VERSION="+version, fmt.Sprint("SOURCE_DATE_EPOCH=", o.created.Unix()))
	_, err = output(cmd)
	return err
}

// debianChangelog returns the changelog that Debian's policy requires. It refers to Queen's own.
func debianChangelog(version string, created time.Time) (file, error) {
	const entry = "queen (%s) stable; urgency=medium\n\n  * See CHANGELOG.md in this folder.\n\n" +
		" -- Queen maintainers <queenmq@users.noreply.github.com>  %s\n"
	var out bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return file{}, err
	}
	_, err = fmt.Fprintf(zipped, entry, version, created.Format(time.RFC1123Z))
	err = errors.Join(err, zipped.Close())
	return file{"changelog.gz", 0o644, out.Bytes()}, err
}

func writeFiles(folder string, files ...file) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(folder, f.name), f.data, os.FileMode(f.mode)); err != nil {
			return err
		}
	}
	return nil
}
