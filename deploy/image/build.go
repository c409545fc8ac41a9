package main

import (
	"context"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/ko/pkg/build"
)

// user is an unprivileged uid and gid. The chart sets the same.
const user = "65532:65532"

// bindAddress replaces the services' default of loopback, which nothing outside a container reaches.
// On this address, a broker needs tokens or JWT_ENABLED=false.
const bindAddress = "QUEEN_BIND_ADDR=0.0.0.0"

// tags omits gRPC's trace pages, which Queen does not serve. Their templates call methods by name,
// which stops the linker from dropping unused methods and makes a binary about a sixth larger.
const tags = "grpcnotrace"

const (
	source   = "https://github.com/queenmq/queen"
	licenses = "Apache-2.0"
	buildVar = "github.com/queenmq/queen/services/internal/buildinfo."
)

// compile builds an image's program for each platform, on an empty base image.
func compile(ctx context.Context, o options, i image) (build.Result, error) {
	opts := []build.Option{
		build.WithBaseImages(func(context.Context, string) (name.Reference, build.Result, error) { return nothing(o) }),
		build.WithPlatforms(o.platforms...),
		build.WithCreationTime(v1.Time{Time: o.created}),
		build.WithTrimpath(true),
		// The revision is set by the linker, and the source may not be in a repository.
		build.WithDefaultFlags([]string{"-buildvcs=false", "-tags=" + tags}),
		build.WithLdflags(linkerFlags(o)),
		build.WithDisabledSBOM(),
		build.WithUser(user),
		build.WithJobs(1),
	}
	for k, v := range describe(o, i) {
		opts = append(opts, build.WithLabel(k, v), build.WithAnnotation(k, v))
	}
	b, err := build.NewGo(ctx, o.source, opts...)
	if err != nil {
		return nil, err
	}
	path, err := b.QualifyImport(i.path)
	if err != nil {
		return nil, err
	}
	if err := b.IsSupportedReference(path); err != nil {
		return nil, fmt.Errorf("%s: %w", i.path, err)
	}
	return b.Build(ctx, path)
}

// linkerFlags strips a program and sets its version. queenctl imports nothing of the server, so it
// keeps its version in its main package. The linker skips a variable that a program does not have.
func linkerFlags(o options) []string {
	return []string{"-s", "-w", "-X " + buildVar + "version=" + o.version, "-X " + buildVar + "commit=" + o.revision, "-X main.version=" + o.version}
}

// describe returns an image's OCI labels.
func describe(o options, i image) map[string]string {
	const key = "org.opencontainers.image."
	return map[string]string{
		key + "title": i.title, key + "description": i.about, key + "licenses": licenses,
		key + "source": source, key + "url": source, key + "documentation": source + "#readme", key + "vendor": "Queen",
		key + "version": o.version, key + "revision": o.revision, key + "created": o.created.Format("2006-01-02T15:04:05Z"),
	}
}

// scratch returns an empty base image for each platform.
func nothing(o options) (name.Reference, build.Result, error) {
	ref, err := name.ParseReference("scratch", name.WithDefaultRegistry(""))
	if err != nil {
		return nil, nil, err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, text := range o.platforms {
		p, err := platform(text)
		if err != nil {
			return nil, nil, err
		}
		img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
		img, err = mutate.ConfigFile(img, &v1.ConfigFile{
			OS: p.OS, Architecture: p.Architecture, Variant: p.Variant,
			RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{User: user, WorkingDir: "/", Env: []string{bindAddress}},
		})
		if err != nil {
			return nil, nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{
			MediaType: types.OCIManifestSchema1, Platform: p,
		}})
	}
	return ref, index, nil
}

func platform(text string) (*v1.Platform, error) {
	p, err := v1.ParsePlatform(text)
	if err != nil || p.OS == "" || p.Architecture == "" {
		return nil, fmt.Errorf("platform %q: os/architecture is allowed, such as linux/amd64", text)
	}
	return p, nil
}
