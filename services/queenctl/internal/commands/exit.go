package commands

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/doctor"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// The exit codes.
const (
	exitOK          = 0
	exitUsage       = 1 // wrong use or input, or a failure that a retry would repeat
	exitServer      = 2 // server error, unreachable, or unclassified
	exitAuth        = 3
	exitNothing     = 4
	exitInterrupted = 130
)

// errNothing ends a command that had nothing to do. Only a terminal gets a line about it.
var errNothing = errors.New("nothing to do")

// exitError is an error with a chosen exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// withExit gives an error an exit code. It returns nil for nil.
func withExit(code int, err error) error {
	if err == nil {
		return nil
	}
	return &exitError{code, err}
}

// usagef returns an error for wrong use or wrong input.
func usagef(format string, args ...any) error {
	return withExit(exitUsage, fmt.Errorf(format, args...))
}

// exitCode classifies the error of a command.
func exitCode(err error) int {
	if chosen, ok := errors.AsType[*exitError](err); ok {
		return chosen.code
	}
	if response, ok := errors.AsType[*client.Error](err); ok {
		switch status := response.StatusCode; {
		case status == http.StatusUnauthorized || status == http.StatusForbidden && !isLimit(response):
			return exitAuth
		case status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500:
			return exitServer
		}
		return exitUsage
	}
	file, isFile := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, client.ErrToken):
		return exitAuth
	case errors.Is(err, client.ErrInvalid), errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrTooLarge),
		errors.Is(err, client.ErrLeaseLost), errors.Is(err, client.ErrWebhooksDisabled), errors.Is(err, client.ErrTimerTooLate),
		errors.Is(err, output.ErrNoMatch), isFile && file.Op != "write":
		return exitUsage
	}
	return exitServer
}

// isLimit reports whether a 403 comes from a quota, a grant or a switch, which no other token changes.
// Some routes put the code into the member error.
func isLimit(response *client.Error) bool {
	return slices.Contains([]string{
		"feature_gated", "kv_quota_exceeded", "timers_quota_exceeded", "ephemeral_quota_exceeded",
		"timer_horizon_exceeded", "kv_disabled", "timers_disabled", "webhooks_disabled", "webhook_limit",
	}, cmp.Or(response.Code, response.Message))
}

func isUnknownRoute(err error) bool {
	response, ok := errors.AsType[*client.Error](err)
	return ok && response.Code == "no_such_route"
}

// errorAdvice returns what to do about the errors that the setup of queenctl can cause.
func (a *app) errorAdvice(err error) string {
	if errors.Is(err, client.ErrUnauthenticated) {
		return "; give a valid token with --token, QUEEN_TOKEN or 'queenctl login'"
	}
	if doctor.LacksTenant(err) {
		return "; name a tenant with --tenant, QUEEN_TENANT or 'queenctl config set-context'"
	}
	if errors.Is(err, client.ErrTenantSuspended) {
		return "; an operator sees the cause with 'queenctl tenant list'"
	}
	if response, ok := errors.AsType[*client.Error](err); ok && response.Code == "tenant_in_other_cell" {
		return "; the flag for that is --force"
	}
	if errors.Is(err, client.ErrWebhookGroup) {
		return "; to read without consuming, use 'queenctl peek'"
	}
	if response, ok := errors.AsType[*client.Error](err); ok && response.Code == "group_deleted" {
		return "; the flag for that is --only-group=false"
	}
	if isUnknownRoute(err) {
		return "; the broker may be too old for this command, or the path in its URL may be wrong"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "; name the CA with --ca-cert"
	}
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" {
		return "; start a broker there, or name another with --server or QUEEN_SERVER"
	}
	return ""
}

// hint warns of a likely mistake that must not fail a script. The warning appears when the command ends.
func (a *app) hint(text string) {
	if !slices.Contains(a.hints, text) {
		a.hints = append(a.hints, text)
	}
}

// exit prints the error of a command, and returns the exit code.
func (a *app) exit(ctx context.Context, cmd *cobra.Command, err error) int {
	// Scripts expect nothing on standard error with exit code 4.
	if a.stderrTerminal || !errors.Is(err, errNothing) {
		for _, hint := range a.hints {
			a.warnIfAny(hint)
		}
	}
	switch {
	case err == nil, errors.Is(err, errOutputClosed):
		return exitOK
	case errors.Is(err, errNothing):
		if a.stderrTerminal && len(a.hints) == 0 { // a person does not see the exit code
			a.out.Notef("queenctl: nothing was found or changed")
		}
		return exitNothing
	}
	code, text := exitCode(err), output.Escape(err.Error())
	switch {
	case !a.running:
		code, text = exitUsage, fmt.Sprintf("%s\nRun '%s --help' for usage.", text, cmd.CommandPath())
	case ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))):
		code = exitInterrupted
	default:
		text += a.errorAdvice(err)
	}
	if code == exitInterrupted {
		text = strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	_, _ = fmt.Fprintf(a.stderr, "queenctl: %s\n", text)
	return code
}
