package top

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// The view uses the alternate screen, without a cursor and without line wrapping.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	cursorHome  = "\x1b[H"
	eraseLine   = "\x1b[2K"
	eraseBelow  = "\x1b[J"
)

// Table prints a row for each queue and, indented, for each of its groups. If width is not 0, it
// shortens names and omits the last columns to fit.
func Table(p *output.Printer, frame Frame, width int) error {
	const minName, perColumn = 16, 10
	columns := []output.Column{
		{Header: "QUEUE/GROUP", Path: "name"},
		{Header: "PUSH/S", Path: "pushPerSecond"},
		{Header: "POP/S", Path: "popPerSecond"},
		{Header: "ACK/S", Path: "ackPerSecond"},
		{Header: "PENDING", Path: "pending"},
		{Header: "LAG", Path: "lagSeconds", Format: output.Seconds},
		{Header: "STATE", Path: "state", Color: output.StateColor},
		{Header: "LEASED", Path: "processing"},
		{Header: "DEAD", Path: "deadLetters"},
	}
	if width > 0 {
		shown := min(max((width-minName)/perColumn, 1), len(columns)-1)
		columns = columns[:1+shown]
		columns[0].Max = max(width-shown*perColumn, minName)
	}
	var rows []any
	for _, q := range frame.Queues {
		rows = append(rows, q)
		for _, g := range q.Groups {
			if g.Name == client.QueueModeGroup {
				g.Name = "(default)"
			}
			g.Name = "  " + g.Name
			rows = append(rows, g)
		}
	}
	return p.Rows(rows, "", columns...)
}

// Screen redraws a terminal in place.
type Screen struct {
	Terminal io.Writer
	entered  bool
}

// Draw replaces the screen's content with a title and as many lines of the table as fit.
func (s *Screen) Draw(title, table string, width, height int) error {
	width, height = cmp.Or(width, 80), max(cmp.Or(height, 24), 2)
	lines := strings.Split(output.Truncate(output.Escape(title), width)+"\n"+strings.TrimSuffix(table, "\n"), "\n")
	if len(lines) > height {
		lines = append(lines[:height-1], fmt.Sprintf("%d more rows", len(lines)-height+1))
	}
	text := cursorHome + eraseLine + strings.Join(lines, "\r\n"+eraseLine)
	if len(lines) < height {
		text += "\r\n" + eraseBelow
	}
	if !s.entered {
		s.entered, text = true, enterScreen+text
	}
	_, err := io.WriteString(s.Terminal, text)
	return err
}

// Close restores what the terminal showed before.
func (s *Screen) Close() {
	if s.entered {
		s.entered = false
		_, _ = io.WriteString(s.Terminal, leaveScreen) // a terminal that has gone needs no restoring
	}
}
