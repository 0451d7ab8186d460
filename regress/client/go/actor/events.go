package main

import (
	"fmt"
	"log/slog"

	"fencedb"
)

type eventLines struct{}

func (eventLines) Write(line []byte) (int, error) { return fmt.Printf("event %s", line) }

// eventLogger is slog's JSON handler, with the scenes' words for its message and levels.
func eventLogger() fencedb.EventLogger {
	rename := func(_ []string, field slog.Attr) slog.Attr {
		switch field.Key {
		case slog.MessageKey:
			field.Key = "message"
		case slog.LevelKey:
			levels := map[string]string{"INFO": "info", "WARN": "warning"}
			field.Value = slog.StringValue(levels[field.Value.String()])
		}
		return field
	}
	return slog.New(slog.NewJSONHandler(eventLines{}, &slog.HandlerOptions{ReplaceAttr: rename}))
}
