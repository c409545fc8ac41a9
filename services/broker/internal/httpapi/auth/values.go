package auth

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Values is a setting that holds one value, or several as a JSON array of strings. It has no
// separator, because the name of a group can contain any, as in "CN=Queen Admins,DC=example".
type Values string

func (v Values) array() (values []string, ok bool) {
	err := json.Unmarshal([]byte(v), &values)
	return values, err == nil && values != nil
}

// list returns the values that are not empty.
func (v Values) list() []string {
	values, ok := v.array()
	if !ok {
		values = []string{string(v)}
	}
	return slices.DeleteFunc(values, func(value string) bool { return value == "" })
}

// matches reports whether one of the values from a token is in the list.
func (v Values) matches(claimed ...any) bool {
	return slices.ContainsFunc(v.list(), func(value string) bool { return slices.Contains(claimed, any(value)) })
}

// resemblesList reports whether v is one value that may have been meant as several.
func (v Values) resemblesList() bool {
	_, ok := v.array()
	return !ok && strings.ContainsAny(string(v), "[, ")
}

type role struct {
	role   entry.Roles
	values Values // in tokens
}

// name returns the name of the role in the API and the manual.
func (r role) name() string { return r.role.Names()[0] }

func (c Config) roles() []role {
	return []role{{entry.Admin, c.RoleAdmin}, {entry.ReadWrite, c.RoleReadWrite}, {entry.ReadOnly, c.RoleReadOnly}, {entry.WriteOnly, c.RoleWriteOnly}}
}
