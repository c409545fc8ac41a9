package buildinfo

import "runtime/debug"

// The linker sets these with -X .../buildinfo.version=v1.2.3 and .commit=<revision>. Images are
// often built without the repository, and then these are the only source.
//
//nolint:gochecknoglobals // the linker sets only package variables
var version, commit string

// Version returns the release, or "devel" for an unversioned build.
func Version() string { return versionOf(version, read()) }

// Commit returns the revision that the binary was built from, with "-dirty" if the tree had
// changes. It returns "" if the revision is unknown.
func Commit() string { return commitOf(commit, read()) }

// read returns the build information, which is empty but not nil if the binary has none.
func read() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return new(debug.BuildInfo)
}

func versionOf(linked string, info *debug.BuildInfo) string {
	switch {
	case linked != "":
		return linked
	case info.Main.Version == "" || info.Main.Version == "(devel)":
		return "devel"
	}
	return info.Main.Version
}

func commitOf(linked string, info *debug.BuildInfo) string {
	if linked != "" {
		return linked
	}
	revision, suffix := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = "-dirty"
		}
	}
	if revision == "" {
		return ""
	}
	return revision + suffix
}
