package findings

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// maxErrorBytes limits a consumer's error in a finding, which can be a whole stack trace.
const maxErrorBytes = 300

func shortened(text string) string {
	if len(text) <= maxErrorBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxErrorBytes], "") + "…"
}

func counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// seconds converts an age from the database. One that exceeds a Duration becomes the longest.
func seconds(n int64) time.Duration { return time.Unix(n, 0).Sub(time.Unix(0, 0)) }

// duration formats d in at most two units.
func duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Hour:
		return d.Truncate(time.Second).String()
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}

var plainWord = regexp.MustCompile(`^\w[\w.:/-]*$`)

// arg quotes a name for a shell, because people paste the advice into one.
func arg(name string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
