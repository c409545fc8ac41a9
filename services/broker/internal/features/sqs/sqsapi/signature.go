package sqsapi

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The signer of the AWS SDK cannot verify a request, because it chooses the signed headers itself: it
// always leaves out User-Agent, which other clients may sign. The tests use it as the reference.

const (
	algorithm          = "AWS4-HMAC-SHA256"
	timeLayout         = "20060102T150405Z"
	signatureParameter = "X-Amz-Signature"

	maxClockSkew      = 15 * time.Minute
	maxExpiresSeconds = 7 * 24 * 60 * 60 // of a presigned URL
)

// signature is what a request says about its Signature Version 4.
type signature struct {
	algorithm string
	keyID     string
	scope     string // date/region/service/aws4_request
	time      string
	headers   string // their names, separated by semicolons
	value     string
	lifetime  time.Duration
	query     map[string]string // the signed parameters of the URL
}

// readSignature takes the signature from the headers or from a presigned URL, and makes the checks that
// need neither the key nor the body.
func readSignature(r *http.Request, now time.Time) (s *signature, err error) {
	s = &signature{}
	if s.query, err = parseForm(r.URL.RawQuery); err != nil {
		return nil, err
	}
	switch {
	case r.Header.Get("Authorization") != "":
		s.readHeader(r.Header)
	case s.query[signatureParameter] != "" || s.query["X-Amz-Algorithm"] != "":
		err = s.readQuery()
	default:
		return nil, missingToken.Errorf("The request must be signed with an access key, using Signature Version 4.")
	}
	if s.algorithm != algorithm || s.keyID == "" || s.headers == "" || s.value == "" {
		return nil, incompleteSignature.Errorf("The signature must have the algorithm %s, Credential, SignedHeaders and Signature.", algorithm)
	}
	return s, cmp.Or(err, s.checkHeaders(r.Header), s.checkTime(now), s.checkScope())
}

func (s *signature) readHeader(header http.Header) {
	var members string
	s.algorithm, members, _ = strings.Cut(header.Get("Authorization"), " ")
	s.time, s.lifetime = header.Get("X-Amz-Date"), maxClockSkew
	for member := range strings.SplitSeq(members, ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(member), "="); name {
		case "Credential":
			s.keyID, s.scope, _ = strings.Cut(value, "/")
		case "SignedHeaders":
			s.headers = value
		case "Signature":
			s.value = value
		}
	}
}

func (s *signature) readQuery() error {
	q := s.query
	s.algorithm, s.time, s.headers, s.value = q["X-Amz-Algorithm"], q["X-Amz-Date"], q["X-Amz-SignedHeaders"], q[signatureParameter]
	s.keyID, s.scope, _ = strings.Cut(q["X-Amz-Credential"], "/")
	delete(q, signatureParameter)
	s.lifetime = maxClockSkew
	if text, ok := q["X-Amz-Expires"]; ok {
		seconds, err := strconv.Atoi(text)
		if err != nil || seconds < 1 || seconds > maxExpiresSeconds {
			return incompleteSignature.Errorf("X-Amz-Expires must be from 1 to %d seconds.", maxExpiresSeconds)
		}
		s.lifetime = time.Duration(seconds) * time.Second
	}
	return nil
}

func (s *signature) headerNames() []string { return strings.Split(strings.ToLower(s.headers), ";") }

func (s *signature) checkHeaders(header http.Header) error {
	names := s.headerNames()
	slices.Sort(names)
	switch {
	case !slices.Contains(names, "host"), header[headerTarget] != nil && !slices.Contains(names, "x-amz-target"):
		return incompleteSignature.Errorf("SignedHeaders must include host, and x-amz-target if the request has it.")
	case len(slices.Compact(names)) < len(names): // repeats would multiply the text to hash
		return incompleteSignature.Errorf("SignedHeaders must name each header once.")
	}
	return nil
}

func (s *signature) checkTime(now time.Time) error {
	switch signed, err := time.Parse(timeLayout, s.time); {
	case err != nil:
		return incompleteSignature.Errorf("X-Amz-Date must be a time in UTC, such as %s.", now.UTC().Format(timeLayout))
	case now.Sub(signed) > s.lifetime:
		return wrongSignature.Errorf("Signature expired: %s is more than %s before the broker's time, %s.", s.time, s.lifetime, now.UTC().Format(timeLayout))
	case signed.Sub(now) > maxClockSkew:
		return wrongSignature.Errorf("Signature not yet current: %s is more than %s after the broker's time, %s.", s.time, maxClockSkew, now.UTC().Format(timeLayout))
	}
	return nil
}

func (s *signature) checkScope() error {
	const allowed = "Credential must be <access key id>/<date of X-Amz-Date>/<any region>/sqs/aws4_request."
	date, _, _ := strings.Cut(s.time, "T")
	switch parts := strings.Split(s.scope, "/"); {
	case len(parts) != 4:
		return incompleteSignature.Errorf(allowed)
	case parts[2] == "sns":
		return errSNS
	case parts[0] != date, parts[2] != "sqs", parts[3] != "aws4_request":
		return wrongSignature.Errorf(allowed)
	}
	return nil
}

// verify always hashes the body, whatever X-Amz-Content-Sha256 says.
func (s *signature) verify(r *http.Request, body []byte, key *accessKey) error {
	path := strings.ReplaceAll(escape(cmp.Or(r.URL.EscapedPath(), "/")), "%2F", "/")
	request := strings.Join([]string{r.Method, path, s.canonicalQuery(), s.canonicalHeaders(r), s.headers, digest(body)}, "\n")
	expected := sign(key.forScope(s.scope), algorithm+"\n"+s.time+"\n"+s.scope+"\n"+digest([]byte(request)))
	if sent, err := hex.DecodeString(s.value); err != nil || !hmac.Equal(sent, expected) {
		return wrongSignature.Errorf("The signature does not match the request. Check the secret access key, "+
			"and that no proxy changes the path or a signed header. The header Host arrived as %.200q.", r.Host)
	}
	return nil
}

func (s *signature) canonicalQuery() string {
	pairs := make(map[string]string, len(s.query))
	for name, value := range s.query {
		pairs[escape(name)] = escape(value)
	}
	return strings.Join(convert(slices.Sorted(maps.Keys(pairs)), func(name string) string { return name + "=" + pairs[name] }), "&")
}

func (s *signature) canonicalHeaders(r *http.Request) string {
	var text strings.Builder
	for _, name := range s.headerNames() {
		values := r.Header.Values(name)
		switch name { // net/http moves these out of the map
		case "host":
			values = []string{r.Host}
		case "transfer-encoding":
			values = r.TransferEncoding
		}
		text.WriteString(name + ":" + strings.Join(strings.Fields(strings.Join(values, ",")), " ") + "\n")
	}
	return text.String()
}

// escape percent-encodes all but letters, digits and -_.~.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signingKey is a secret, derived for one scope.
type signingKey struct {
	scope string
	key   []byte
}

// forScope keeps its last result, because the scope of a client changes once a day.
func (k *accessKey) forScope(scope string) []byte {
	if last := k.derived.Load(); last != nil && last.scope == scope {
		return last.key
	}
	key := []byte("AWS4" + k.secret)
	for part := range strings.SplitSeq(scope, "/") {
		key = sign(key, part)
	}
	k.derived.Store(&signingKey{scope, key})
	return key
}
