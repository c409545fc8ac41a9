package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
)

const chartSource = "charts/queen"

// writeChart packages the chart under the version of this build. The chart of a release uses that
// release's images. Other builds have no published images, so they keep the appVersion of Chart.yaml.
func writeChart(ctx context.Context, o options) error {
	version := semverOf(o.version, o.created)
	name := fmt.Sprintf("queen-%s.tgz", version)
	fmt.Println("build " + name)
	stage, err := os.MkdirTemp("", "queen-chart-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)
	args := []string{"package", chartSource, "--destination", stage, "--version", version.String()}
	if version.build == "" {
		args = append(args, "--app-version", version.String())
	}
	if _, err := output(exec.CommandContext(ctx, o.helm, args...)); err != nil {
		return err
	}
	// Helm gives the files the current time, so the package is written again with the commit's.
	files, err := readArchive(filepath.Join(stage, name))
	if err != nil {
		return err
	}
	linkToRepository(files, path.Dir(chartSource), o.version)
	return writeArchive(filepath.Join(o.out, name), "", o.created, files)
}
