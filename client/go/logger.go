package fencedb // Logging, and the escaping of names in messages.

import (
	"fmt"
	"os"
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

// literal returns a string of SQL. Only the form with E understands escapes.
func literal(name string) string {
	text := "'" + escaped(strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(name)) + "'"
	if strings.Contains(text, `\`) {
		return "E" + text
	}
	return text
}

// EventLogger receives a session's log events. A *slog.Logger is one. The fields are names and
// values in turn. They always have "event" and "label"; docs/operations/monitoring.md lists the
// rest. The methods must be safe for concurrent use and return soon, because renewals wait for
// them. If one panics, its message goes to standard error instead.
type EventLogger interface {
	// Info gets the events of normal operation.
	Info(message string, fields ...any)
	// Warn gets all others.
	Warn(message string, fields ...any)
}

// WithEventLogger sends every log event to logger, with its fields. By default, only warnings are
// logged, as text. Of this option and WithLogger, the last one given counts.
func WithEventLogger(logger EventLogger) SessionOption {
	return func(s *Session) { s.logger = logger }
}

// WithLogger sets where warnings are logged as text: losses, stalls, outages, long waits and
// sessions that cannot be evicted. The default is log.Printf.
func WithLogger(logf func(format string, values ...any)) SessionOption {
	return WithEventLogger(textLogger(logf))
}

type textLogger func(format string, values ...any)

func (textLogger) Info(string, ...any)                {}
func (logf textLogger) Warn(message string, _ ...any) { logf("%s", message) }

// event is a line of the log, but for its message.
type event struct {
	name   string
	warns  bool
	fields []any
}

func info(name string) event    { return event{name: name} }
func warning(name string) event { return event{name: name, warns: true} }

func (e event) with(fields ...any) event {
	e.fields = append(e.fields, fields...)
	return e
}

func (e event) withCode(err error) event {
	if code := anyCodeOf(err); code != "" {
		return e.with("code", code)
	}
	return e
}

func (n name) about(e event) event   { return e.with("namespace", n.namespace, "key", n.key) }
func (o *Owner) about(e event) event { return o.name.about(e).with("epoch", o.epoch) }

func (s *Session) log(e event, format string, values ...any) {
	s.logLines(e, escaped(fmt.Sprintf(format, values...)))
}

// logLines does not escape the message, so it is only for a stack.
func (s *Session) logLines(e event, message string) {
	fields := append([]any{"event", e.name, "label", s.label}, e.fields...)
	defer func() {
		// In a goroutine of the session, the panic would end the program.
		if cause := recover(); cause != nil {
			fmt.Fprintf(os.Stderr, "%s (the logger panicked: %s)\n", message, escaped(fmt.Sprint(cause)))
		}
	}()
	if e.warns {
		s.logger.Warn(message, fields...)
	} else {
		s.logger.Info(message, fields...)
	}
}

// logAcquired is for a leader or a shard, whose release is then logged too.
func (o *Owner) logAcquired() {
	s := o.name.session
	o.announced.Store(true)
	s.log(o.about(info("acquired")), "fencedb: %s acquired %v", s.label, o)
}

func (o *Owner) logReleased() {
	if s := o.name.session; o.announced.Load() && !o.isLost() {
		s.log(o.about(info("released")), "fencedb: %s released %v", s.label, o)
	}
}

// logNotReleased warns once that the release is not sent again.
func (o *Owner) logNotReleased(err error) {
	if s := o.name.session; !o.isLost() && !o.abandoned.Swap(true) {
		s.log(o.about(warning("not-released")).withCode(err), "fencedb: %s could not release %v: %s",
			s.label, o, without(o.writer(), oneLine.Replace(wordsOf(err))))
	}
}
