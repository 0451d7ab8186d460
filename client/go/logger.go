package fencedb // Logging, and the escaping of names in messages.

import (
	"fmt"
	"strings"
	"unicode"
)

// escaped keeps a label or a key from forging a line of a log or steering a terminal.
func escaped(text string) string {
	var out strings.Builder
	for _, c := range text {
		if unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			fmt.Fprintf(&out, `\u%04x`, c)
		} else {
			out.WriteRune(c)
		}
	}
	return out.String()
}

var inQuotes = strings.NewReplacer(`"`, `\"`, `\`, `\\`)

func quoted(text string) string { return `"` + escaped(inQuotes.Replace(text)) + `"` }

func (s *Session) log(format string, values ...any) {
	s.logf("%s", escaped(fmt.Sprintf(format, values...)))
}
