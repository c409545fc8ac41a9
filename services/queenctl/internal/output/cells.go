package output

import (
	"fmt"
	"time"

	"github.com/tidwall/gjson"
)

// Text formats a cell by default: a string without quotes, nothing for null, and any other value
// as its JSON.
func Text(v Value) string {
	switch v.Type {
	case gjson.String:
		return v.Str
	case gjson.Null:
		return ""
	}
	return v.Raw
}

// Bytes formats a cell that holds a number of bytes.
func Bytes(v Value) string { return Size(v.Int()) }

// Seconds formats a cell that holds a number of seconds.
func Seconds(v Value) string { return Duration(time.Duration(v.Float() * float64(time.Second))) }

// Time formats a cell that holds an RFC 3339 time, in UTC and to the second.
func Time(v Value) string {
	t, err := time.Parse(time.RFC3339, v.Str)
	if err != nil {
		return Text(v)
	}
	return t.UTC().Format(time.RFC3339)
}

// Size returns a number of bytes in binary units, such as 1.5KiB.
func Size(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%dB", bytes)
	}
	size, unit := float64(bytes)/1024, 0
	for ; size >= 1023.95; unit++ {
		size /= 1024
	}
	return fmt.Sprintf("%.1f%ciB", size, "KMGTPE"[unit])
}

// Duration returns a duration in its two largest units, such as 3d4h, 5m10s or 250ms.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 0:
		return "-" + Duration(d.Abs())
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Hour:
		return d.Truncate(time.Second).String()
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}

// Color is a parameter of the terminal's SGR sequence. The zero value leaves text as it is.
type Color string

// The colors.
const (
	Bold   Color = "1"
	Red    Color = "31"
	Green  Color = "32"
	Yellow Color = "33"
)

// StateColor chooses the color of a cell that holds a state of the API.
func StateColor(state string) Color {
	switch state {
	case "healthy", "ok", "caught_up", "completed":
		return Green
	case "paused", "unassigned", "lagging", "warning", "suspending", "suspended", "erasing":
		return Yellow
	case "unhealthy", "unreachable", "halted", "expiring", "failed", "failing", "dead_letter", "error":
		return Red
	}
	return ""
}

// Paint escapes text, and colors it if colors are on. Write the result to standard output
// directly, because Printf would escape the color.
func (p *Printer) Paint(color Color, text string) string { return p.paint(color, Escape(text)) }

func (p *Printer) paint(color Color, text string) string {
	if !p.options.Color || color == "" {
		return text
	}
	return "\x1b[" + string(color) + "m" + text + "\x1b[0m"
}

// Counted returns a number with its noun, such as "1 message" or "2 messages".
func Counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
