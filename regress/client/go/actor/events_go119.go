//go:build !go1.21

package main

import (
	"encoding/json"
	"fmt"

	"fencedb"
)

// eventLines stands in for log/slog.
type eventLines struct{}

func eventLogger() fencedb.EventLogger { return eventLines{} }

func (eventLines) Info(message string, fields ...any) { printEvent("info", message, fields) }
func (eventLines) Warn(message string, fields ...any) { printEvent("warning", message, fields) }

func printEvent(level, message string, fields []any) {
	event := map[string]any{"level": level, "message": message}
	for i := 0; i < len(fields); i += 2 {
		event[fields[i].(string)] = fields[i+1]
	}
	line, _ := json.Marshal(event)
	fmt.Printf("event %s\n", line)
}
