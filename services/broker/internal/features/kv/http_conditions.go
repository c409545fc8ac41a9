package kv

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// conditionFalse is the reason that kv_write_if_v1 gives for a false condition.
	conditionFalse = "condition"
	// absentVersion stands for a key that is absent or expired.
	absentVersion = 0
)

// entityTags is the value of If-Match or If-None-Match.
type entityTags struct {
	given    bool
	wildcard bool
	versions []int64 // of those tags that can match a key
}

func (t entityTags) match(version int64) bool {
	return version != absentVersion && (t.wildcard || slices.Contains(t.versions, version))
}

// keyCondition holds the conditions that the headers of a request place on a key's version.
type keyCondition struct{ ifMatch, ifNoneMatch entityTags }

// keyConditionOf reads the conditional headers of a request on one key.
func keyConditionOf(c *httpapi.Exchange) (cond keyCondition, err error) {
	header := c.Request().Header
	// If-Match compares strongly and If-None-Match weakly.
	if cond.ifMatch, err = parseEntityTags(header, httpapi.HeaderIfMatch, false); err != nil {
		return cond, err
	}
	if cond.ifNoneMatch, err = parseEntityTags(header, httpapi.HeaderIfNoneMatch, true); err != nil {
		return cond, err
	}
	// If-Match supersedes If-Unmodified-Since. Alone, that header would guard nothing.
	method := c.Request().Method
	if header[httpapi.HeaderIfUnmodifiedSince] != nil && !cond.ifMatch.given && method != http.MethodGet && method != http.MethodHead {
		return cond, badKV(reasonCondition, httpapi.HeaderIfUnmodifiedSince+" is not supported; send If-Match with the ETag of the key")
	}
	return cond, nil
}

// parseEntityTags reads "*" or a list of entity tags from all lines of a header.
func parseEntityTags(header http.Header, name string, weakMatches bool) (entityTags, error) {
	lines := header[name]
	if lines == nil {
		return entityTags{}, nil
	}
	const separators = ", \t"
	rest := strings.Trim(strings.Join(lines, ","), separators)
	tags := entityTags{given: true, wildcard: rest == "*", versions: []int64{}}
	for more := !tags.wildcard; more; more = rest != "" {
		quoted, weak := strings.CutPrefix(strings.TrimLeft(rest, separators), "W/")
		quoted, opened := strings.CutPrefix(quoted, `"`)
		tag, after, closed := strings.Cut(quoted, `"`)
		rest = strings.TrimLeft(after, " \t")
		if !opened || !closed || strings.ContainsAny(tag, " \t") || rest != "" && rest[0] != ',' {
			return tags, badKV(reasonCondition, name+` must be * or a list of entity tags in double quotes, such as "17"`)
		}
		// Tags are compared as text: "017" is not the ETag of version 17.
		version, err := strconv.ParseInt(tag, 10, 64)
		if err == nil && version > absentVersion && strconv.FormatInt(version, 10) == tag && (!weak || weakMatches) {
			tags.versions = append(tags.versions, version)
		}
	}
	return tags, nil
}

func (k keyCondition) given() bool { return k.ifMatch.given || k.ifNoneMatch.given }

func (k keyCondition) matchHolds(version int64) bool {
	return !k.ifMatch.given || k.ifMatch.match(version)
}

func (k keyCondition) noneMatchHolds(version int64) bool { return !k.ifNoneMatch.match(version) }

// falseHeader names the header whose condition is false for a version, "" if both hold.
func (k keyCondition) falseHeader(version int64) string {
	switch {
	case !k.matchHolds(version):
		return httpapi.HeaderIfMatch
	case !k.noneMatchHolds(version):
		return httpapi.HeaderIfNoneMatch
	}
	return ""
}

// appendTo adds the condition to the members of a write, in the form that
// kv_write_if_v1 checks under the lock of the row.
func (k keyCondition) appendTo(members []byte) ([]byte, error) {
	if !k.given() {
		return members, nil
	}
	if expect, ok := expectOf(members); ok && k.falseHeader(expect) != "" {
		return nil, badKV(reasonCondition, fmt.Sprintf(`%s contradicts "expect": %d in the body; send one of them`, k.falseHeader(expect), expect))
	}
	sets := map[string][]int64{}
	switch {
	case k.ifNoneMatch.wildcard && k.ifMatch.given:
		sets["only"] = []int64{}
	case k.ifNoneMatch.wildcard:
		sets["only"] = []int64{absentVersion}
	case k.ifMatch.wildcard:
		sets["not"] = []int64{absentVersion}
	case k.ifMatch.given:
		sets["only"] = k.ifMatch.versions
	}
	if len(k.ifNoneMatch.versions) > 0 {
		sets["not"] = append(sets["not"], k.ifNoneMatch.versions...)
	}
	text, err := json.Marshal(sets)
	return append(append(members, `,"_if":`...), text...), err
}

// expectOf finds a valid "expect" among the members of a write. The database rejects
// an invalid one.
func expectOf(members []byte) (int64, bool) {
	var op struct {
		Expect json.Number `json:"expect"`
	}
	if json.Unmarshal(slices.Concat([]byte(`{"":0`), members, []byte("}")), &op) != nil {
		return 0, false
	}
	if n, err := op.Expect.Int64(); err == nil {
		return n, n >= 0
	}
	f, err := op.Expect.Float64() // 17.0 is a version too
	return int64(f), err == nil && f >= 0 && f == float64(int64(f))
}

// failure returns the error for a false condition on a key with the given version. It uses the same
// reasons as a failed "expect".
func (k keyCondition) failure(version int64) error {
	header := k.falseHeader(version)
	reason, state := "version", "the key has the ETag "+etag(version)
	switch {
	case version == absentVersion:
		reason, state = "absent", "the key does not exist"
	case header == httpapi.HeaderIfNoneMatch:
		reason = "exists"
	}
	return &wire.RejectionError{Code: httpapi.CodeConditionFailed, Reason: reason, Detail: header + " is false: " + state}
}

func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// setETag sets the ETag header if the key exists.
func setETag(c *httpapi.Exchange, version int64) {
	if version != absentVersion {
		c.Response().Header().Set("ETag", etag(version))
	}
}
