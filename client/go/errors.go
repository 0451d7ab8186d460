package fencedb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
)

// The kinds of an Error, for errors.Is.
var (
	// ErrRefused means that the key is not owned any more. Stop its work: retrying never helps.
	ErrRefused = errors.New("refused")
	// ErrContended means that another owner still had the key when the wait ended.
	ErrContended = errors.New("contended")
	// ErrConflict means that the log has another entry at this idx.
	ErrConflict = errors.New("conflict")
	// ErrSetup means that Fence is missing or misconfigured. The message says what to do.
	ErrSetup = errors.New("not set up")
	// ErrConnectionLost means that the database did not answer, and that nothing was stored.
	ErrConnectionLost = errors.New("connection lost")
	// ErrUnknownOutcome means that a commit got no reply. It may or may not have happened.
	ErrUnknownOutcome = errors.New("unknown outcome")
)

// Error is a refusal by Fence, or a failure that this package found. It never holds a writer.
type Error struct {
	Code    string         // such as "ZF001"; empty if the database did not refuse
	Detail  map[string]any // the JSON detail of that code
	kind    error
	message string
}

func (e *Error) Error() string { return "fencedb: " + e.message }

// Unwrap returns the error's kind, if it has one.
func (e *Error) Unwrap() error { return e.kind }

func failure(kind error, format string, values ...any) error {
	return &Error{kind: kind, message: fmt.Sprintf(format, values...)}
}

var kinds = map[string]error{
	"ZF001": ErrRefused, "ZF002": ErrRefused, "ZF003": ErrRefused, "ZF004": ErrRefused,
	"ZF007": ErrRefused, "ZF009": ErrRefused, "ZF020": ErrRefused,
	"ZF012": ErrSetup, "ZF013": ErrConflict, "ZF016": ErrContended,
}

// FromDriver converts a driver's error that has one of Fence's codes into an *Error, and returns
// any other error as it is. Use it on the error of your own Commit.
func FromDriver(err error) error {
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		code, message, detail := sqlState(cause), cause.Error(), ""
		if _, converted := cause.(*Error); converted {
			break
		} else if code == "" && len(message) > 5 && strings.HasPrefix(message, "ZF0") { // SQLite
			code = message[:5]
			if at := strings.LastIndex(message, ` {"code":"ZF`); at >= 0 {
				message, detail = message[:at], message[at:]
			}
		} else if !strings.HasPrefix(code, "ZF") {
			continue
		} else if fields := reflect.Indirect(reflect.ValueOf(cause)); fields.Kind() == reflect.Struct {
			// pgx and lib/pq both have this field, and no method for it.
			detail = fields.FieldByName("Detail").String()
		}
		refusal := &Error{Code: code, kind: kinds[code], message: message}
		_ = json.Unmarshal([]byte(detail), &refusal.Detail) // some refusals have none
		return refusal
	}
	return err
}

func sqlState(err error) string {
	if server, ok := err.(interface{ SQLState() string }); ok {
		return server.SQLState()
	}
	return ""
}

// stateIn returns the SQLSTATE of the server's error that err wraps, or "".
func stateIn(err error) (state string) {
	for ; err != nil && state == ""; err = errors.Unwrap(err) {
		state = sqlState(err)
	}
	return state
}

// isBroken tells whether err says that the connection ended, or that none could be made.
func isBroken(err error) bool {
	var network *net.OpError
	state := stateIn(err)
	return errors.As(err, &network) || is(err, ErrConnectionLost, driver.ErrBadConn, sql.ErrConnDone, io.ErrUnexpectedEOF) ||
		strings.HasPrefix(state, "08") || strings.HasPrefix(state, "57P") || state == "53300" ||
		err != nil && strings.HasSuffix(err.Error(), "conn closed") // pgx 4 has no value for this
}

// isPassing tells whether the same call may succeed in a moment.
func isPassing(err error) bool {
	state := stateIn(err) // lock_timeout, statement_timeout, a standby that is about to be promoted
	return is(err, ErrConnectionLost, context.DeadlineExceeded) || state == "55P03" || state == "57014" ||
		state == "25006" || err != nil && strings.Contains(err.Error(), "is locked")
}

func is(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
