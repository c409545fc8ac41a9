package commands

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/credential"
)

// addWebhookHeaders adds the flags for headers. The returned function changes the headers that they name.
func (a *app) addWebhookHeaders(cmd *cobra.Command) (edit func(*client.WebhookSet) error) {
	f := cmd.Flags()
	given := map[string]*[]string{
		"header":      f.StringArray("header", nil, "`name=value` of a header of every request; may be repeated"),
		"header-file": f.StringArray("header-file", nil, "`name=file` of a header whose value is in a file, or in standard input for -"),
		"header-env":  f.StringArray("header-env", nil, "`name=variable` of a header whose value is in the environment"),
	}
	removed := f.StringSlice("remove-header", nil, "remove the headers with these `names`")
	return func(s *client.WebhookSet) error {
		for flag, headers := range given {
			for _, header := range *headers {
				if err := a.setHeader(s, flag, header); err != nil {
					return err
				}
			}
		}
		return a.removeHeaders(s, *removed)
	}
}

// setHeader accepts the forms of parseHeaders, but its errors quote no value.
func (a *app) setHeader(s *client.WebhookSet, flag, header string) (err error) {
	at := strings.IndexAny(header, "=:")
	name := strings.TrimSpace(header[:max(at, 0)])
	if !credential.IsHeaderName(name) {
		return usagef("--%s must start with the name of a header and =, as in Authorization=", flag)
	}
	if setsHeader(s, name) {
		return usagef("the header %q is given twice", name)
	}
	if s.Headers[name], err = a.readCredential(flag, strings.TrimSpace(header[at+1:])); err != nil {
		return usagef("--%s %s: %w", flag, name, err)
	}
	return nil
}

func setsHeader(s *client.WebhookSet, name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(s.Headers)), credential.SameHeader(name))
}

func (a *app) removeHeaders(s *client.WebhookSet, names []string) error {
	for _, name := range names {
		name = strings.TrimSpace(name)
		if !credential.IsHeaderName(name) {
			return usagef("--remove-header takes only the name of a header")
		}
		if setsHeader(s, name) {
			return usagef("--remove-header %s contradicts another flag, which sets that header", name)
		}
		if i := slices.IndexFunc(s.KeepHeaders, credential.SameHeader(name)); i >= 0 {
			s.KeepHeaders = slices.Delete(s.KeepHeaders, i, i+1)
		} else {
			a.hint("the webhook has no header " + name)
		}
	}
	return nil
}
