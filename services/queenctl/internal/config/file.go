// Package config reads and writes queenctl's configuration file, and the tokens and certificates
// that its contexts refer to.
package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// File is the configuration file.
type File struct {
	CurrentContext string    `yaml:"current-context" json:"current-context"`
	Contexts       []Context `yaml:"contexts" json:"contexts"`

	path string
}

// Context says how to reach one installation.
type Context struct {
	Name string `yaml:"name" json:"name"`
	// Server holds one URL, or several separated by commas.
	Server     string `yaml:"server,omitempty" json:"server,omitempty"`
	TokenRef   string `yaml:"token-ref,omitempty" json:"token-ref,omitempty"`
	Tenant     string `yaml:"tenant,omitempty" json:"tenant,omitempty"`
	Insecure   bool   `yaml:"insecure,omitempty" json:"insecure,omitempty"`
	CACert     string `yaml:"ca-cert,omitempty" json:"ca-cert,omitempty"`
	ClientCert string `yaml:"client-cert,omitempty" json:"client-cert,omitempty"`
	ClientKey  string `yaml:"client-key,omitempty" json:"client-key,omitempty"`
	ServerName string `yaml:"server-name,omitempty" json:"server-name,omitempty"`
}

// Load reads the file at path, or ~/.queen/config.yaml if path is empty. A missing file is an empty
// configuration, and so is a missing home folder.
func Load(path string) (*File, error) {
	if home, err := os.UserHomeDir(); path == "" && err == nil {
		path = filepath.Join(home, ".queen", "config.yaml")
	}
	f := &File{path: path}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err == nil {
		err = f.decode(text)
	}
	if err != nil {
		return nil, fmt.Errorf("read the configuration %s: %w", path, err)
	}
	return f, nil
}

func (f *File) decode(text []byte) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	err := decoder.Decode(f)
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok {
		return fmt.Errorf("%s; the keys are current-context and contexts, and a context has name, server, token-ref, "+
			"tenant, insecure, ca-cert, client-cert, client-key and server-name", strings.Join(wrong.Errors, "; "))
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err == nil && !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF) {
		return errors.New("the file has more than one YAML document")
	}
	for i, c := range f.Contexts {
		if c.Name == "" {
			return fmt.Errorf("context %d has no name", i+1)
		}
		if f.index(c.Name) != i {
			return fmt.Errorf("two contexts are named %q", c.Name)
		}
	}
	return nil
}

// Path returns the file's path, which is empty without a home folder.
func (f *File) Path() string { return f.path }

func (f *File) index(name string) int {
	return slices.IndexFunc(f.Contexts, func(c Context) bool { return c.Name == name })
}

// Find returns a context. The error for an unknown name lists the known ones.
func (f *File) Find(name string) (Context, error) {
	if i := f.index(name); i >= 0 {
		return f.Contexts[i], nil
	}
	names := "none"
	for i, c := range f.Contexts {
		if i == 0 {
			names = c.Name
		} else {
			names += ", " + c.Name
		}
	}
	return Context{}, fmt.Errorf("context %q is not in %s, which has %s", name, f.path, names)
}

// FindOrNew returns a context, or a new one that has only the name.
func (f *File) FindOrNew(name string) Context {
	if i := f.index(name); i >= 0 {
		return f.Contexts[i]
	}
	return Context{Name: name}
}

// Put adds or replaces a context. The first context becomes the current one.
func (f *File) Put(c Context) {
	if i := f.index(c.Name); i >= 0 {
		f.Contexts[i] = c
		return
	}
	if f.Contexts = append(f.Contexts, c); len(f.Contexts) == 1 {
		f.CurrentContext = c.Name
	}
}

// Delete removes a context. If it was the current one, then none is.
func (f *File) Delete(name string) {
	f.Contexts = slices.DeleteFunc(f.Contexts, func(c Context) bool { return c.Name == name })
	if f.CurrentContext == name {
		f.CurrentContext = ""
	}
}

// Redacted returns a copy without the tokens, for printing.
func (f *File) Redacted() File {
	shown := File{CurrentContext: f.CurrentContext, Contexts: []Context{}}
	for _, c := range f.Contexts {
		// A reference of an unknown form is probably a token that lacks its prefix.
		if strings.HasPrefix(c.TokenRef, refLiteral) || CheckTokenRef(c.TokenRef) != nil {
			c.TokenRef = refLiteral + "REDACTED"
		}
		shown.Contexts = append(shown.Contexts, c)
	}
	return shown
}

// Save replaces the file by a rename, so that no reader sees half of it. Only its owner may read it.
func (f *File) Save() error {
	if f.path == "" {
		return errors.New("there is no home folder for the configuration; name a file with --config or QUEEN_CONFIG")
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(f), encoder.Close())
	if err == nil {
		err = replaceFile(f.path, text.Bytes())
	}
	if err != nil {
		return fmt.Errorf("write the configuration %s: %w", f.path, err)
	}
	return nil
}

func replaceFile(path string, content []byte) error {
	// A rename would replace a symbolic link instead of its target, and a device such as /dev/null.
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return errors.New("it is not a regular file")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	temporary, err := os.CreateTemp(filepath.Dir(path), ".config-*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name())
	_, err = temporary.Write(content)
	if err := errors.Join(err, temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	return os.Rename(temporary.Name(), path)
}
