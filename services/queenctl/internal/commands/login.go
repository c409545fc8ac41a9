package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/config"
	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// maxTokenBytes is the size of the largest token that login reads from standard input.
const maxTokenBytes = 64 << 10

func newLogin(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Check a token and store it in a context",
		Long: `Check a token with the broker, and store it with the server in the context in use. Without a
context, login creates one named default.

The token comes from --token or else from standard input, where a terminal does not show it.
It goes to the keychain of the operating system or, if there is none, into the configuration file.`,
		Example: `  queenctl login --server https://queen.example.com
  queenctl login --context prod < token.txt`,
	}
	method := cmd.Flags().String("method", "token", "how to log in; the only method is token")
	noKeychain := addNoKeychain(cmd)
	return a.withConfig(cmd, func(file *config.File, _ []string) error {
		if *method != "token" {
			return usagef("--method %q is not supported: the broker accepts only tokens, so use --method token", *method)
		}
		token, err := a.readToken()
		if err != nil {
			return err
		}
		stored := file.FindOrNew(cmp.Or(a.contextName(file), "default"))
		stored.TokenRef = "" // only the new token is sent
		c := a.settings(stored)
		c.TokenRef = config.Literal(token)
		identity, err := a.identify(cmd.Context(), c)
		if err != nil {
			return err
		}
		c.TokenRef = a.storeToken(c.Name, token, *noKeychain)
		file.CurrentContext = cmp.Or(file.CurrentContext, c.Name)
		if err := a.saveContext(file, c); err != nil {
			return err
		}
		if stored.Server != "" && !stored.Covers(c) {
			a.out.Warnf("context %q now has the server %s instead of %s; with --context, login creates another one", c.Name, c.Server, stored.Server)
		}
		identity.Context = c.Name
		if !identity.Authenticated {
			a.out.Warnf("the broker has authentication off, so it did not check the token")
		}
		list := func(names []string) string { return cmp.Or(strings.Join(names, ", "), "none") }
		limit := ""
		if identity.Queues != nil {
			limit = " Its queues: " + list(identity.Queues) + "."
		}
		return a.out.Result(identity, "Stored the token in context %q. Its roles: %s.%s", c.Name, list(identity.Roles), limit)
	})
}

// loginResult is the context that login has stored, and what the broker says about its token.
type loginResult struct {
	Context       string   `json:"context"`
	Authenticated bool     `json:"authenticated"`
	Subject       *string  `json:"subject"`
	Roles         []string `json:"roles"`
	Tenant        string   `json:"tenant"`
	Queues        []string `json:"queues,omitzero"` // nil for all
	ExpiresAt     *string  `json:"expiresAt"`
}

func (a *app) identify(ctx context.Context, settings config.Context) (identity loginResult, err error) {
	c, err := a.clientConfigOf(settings)
	if err != nil {
		return identity, err
	}
	if a.client, err = client.New(c); err != nil {
		return identity, withExit(exitUsage, err)
	}
	if err := a.client.Do(ctx, client.Request{Path: "/auth/me"}, &identity); err != nil {
		return identity, fmt.Errorf("check the token: %w", err)
	}
	return identity, nil
}

func (a *app) readToken() (string, error) {
	text := a.flags.connection.token
	var err error
	switch {
	case text != "":
	case a.stdinTerminal:
		text, err = a.promptHidden("Token: ")
	default:
		var read []byte
		if read, err = input.ReadFile(input.Stdin, a.stdin); errors.Is(err, input.ErrEncoding) {
			return "", usagef("read the token: %w", err)
		}
		if text = string(read); len(text) > maxTokenBytes {
			return "", usagef("the token is larger than %s", output.Size(maxTokenBytes))
		}
	}
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	if text = config.CleanToken(text); text == "" {
		return "", usagef("the token is empty; give it with --token or on standard input")
	}
	return text, nil
}

// promptHidden reads a line from the terminal without showing it. Unlike term.ReadPassword, it
// restores the terminal after Ctrl-C.
func (a *app) promptHidden(prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	state, err := term.MakeRaw(fd)
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(fd, state) }()
	line, err := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{a.stdin, a.stderr}, "").ReadPassword(prompt)
	if errors.Is(err, io.EOF) {
		_, _ = io.WriteString(a.stderr, "\r\n")
		return "", withExit(exitInterrupted, context.Canceled)
	}
	return line, err
}

func newLogout(a *app) *cobra.Command {
	return a.withConfig(&cobra.Command{
		Use:   "logout",
		Short: "Remove the stored token of a context",
		Long:  "Remove the token of the context in use from the configuration file and the keychain. The token itself stays valid.",
		Example: `  queenctl logout
  queenctl logout --context prod`,
	}, func(file *config.File, _ []string) error {
		c, err := a.currentContext(file)
		if err != nil {
			return err
		}
		c.TokenRef = ""
		if err := a.saveContext(file, c); err != nil {
			return err
		}
		return a.out.Result(map[string]string{"context": c.Name}, "Context %q has no token now.", c.Name)
	})
}
