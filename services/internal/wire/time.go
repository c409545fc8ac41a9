package wire

import (
	"regexp"
	"time"

	"github.com/queenmq/queen/pkg/client/instant"
)

// TimeForms lists what ParseTime reads, for error texts.
const TimeForms = instant.Forms

// timeNow is the keyword for the current time.
const timeNow = "now"

// ParseTime is [instant.Parse].
func ParseTime(text string, now time.Time) (at time.Time, ok bool) { return instant.Parse(text, now) }

var (
	relativeTime = regexp.MustCompile(`(?i) ago$`) // among the texts that ParseTime accepts
	lostPlus     = regexp.MustCompile(`^(\d{4}-\d\d-\d\d[Tt ][\d:.,]+ ?) (\d\d(?::?\d\d)?)$`)
)

// restorePlus repairs the zone offset of a time in a query, where an unescaped plus sign arrives as
// a space.
func restorePlus(text string) string { return lostPlus.ReplaceAllString(text, "$1+$2") }
