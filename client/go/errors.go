package fencedb // The public errors, and their conversion from a driver's.

import (
	"encoding/json"
	"errors"
	"fmt"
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
	Code    string         // Fence's code, such as "ZF001"; empty if the database did not refuse
	Detail  map[string]any // The JSON detail of that code
	kind    error
	message string
}

// Error returns the message, on one line.
func (e *Error) Error() string { return "fencedb: " + escaped(e.message) }

// Unwrap returns the error's kind, such as ErrRefused, or nil if it has none.
func (e *Error) Unwrap() error { return e.kind }

func failure(kind error, format string, values ...any) error {
	return &Error{kind: kind, message: fmt.Sprintf(format, values...)}
}

var (
	errSilent   = failure(ErrConnectionLost, "the database did not answer in time")
	errNoneFree = failure(ErrConnectionLost, "the database did not answer in time, or the pool has"+
		" no free connection; a session reserves one, so pool_max_conns or SetMaxOpenConns must"+
		" allow at least two, and more than your transactions use")
	errReadOnly = failure(ErrSetup, "the connection is read-only; connect to the primary")
)

// joined is an error of this package that errors.Is and errors.As also take for its cause.
type joined struct {
	own, cause error
	message    string
}

func (e *joined) Error() string        { return e.message }
func (e *joined) Unwrap() error        { return e.cause }
func (e *joined) Is(target error) bool { return errors.Is(e.own, target) }
func (e *joined) As(target any) bool   { return errors.As(e.own, target) }

// join hides the writer, because some libraries print a statement's parameters in their errors.
func join(own, cause error, writer string) error {
	text := strings.ReplaceAll(cause.Error(), writer, "(writer)")
	return &joined{own, cause, own.Error() + ": " + escaped(text)}
}

var kinds = map[string]error{
	"ZF001": ErrRefused, "ZF002": ErrRefused, "ZF003": ErrRefused, "ZF004": ErrRefused,
	"ZF007": ErrRefused, "ZF009": ErrRefused, "ZF020": ErrRefused,
	"ZF012": ErrSetup, "ZF013": ErrConflict, "ZF016": ErrContended, "ZF017": ErrContended,
}

// codeOf returns Fence's code in err, or "".
func codeOf(err error) string {
	var refusal *Error
	if errors.As(FromDriver(err), &refusal) {
		return refusal.Code
	}
	return ""
}

// FromDriver converts a driver's error that has one of Fence's codes into an *Error, and returns
// any other error as it is. Owner.Explain also recognises an eviction.
func FromDriver(err error) error {
	for _, cause := range causes(err) {
		code, message, detail := sqlState(cause), cause.Error(), ""
		if _, converted := cause.(*Error); converted {
			break
		} else if _, several := cause.(joinedErrors); several { // its message has all of theirs
			continue
		} else if code == "" && len(message) > 5 && strings.HasPrefix(message, "ZF0") { // SQLite
			code = message[:5]
			if at := strings.LastIndex(message, ` {"code":"ZF`); at >= 0 {
				message, detail = message[:at], message[at:]
			}
		} else if !strings.HasPrefix(code, "ZF") {
			continue
		} else if v := reflect.Indirect(reflect.ValueOf(cause)); v.Kind() == reflect.Struct {
			// pgx and lib/pq both have this field, and no method for it.
			detail = v.FieldByName("Detail").String()
		}
		refusal := &Error{Code: code, kind: kinds[code], message: message}
		_ = json.Unmarshal([]byte(detail), &refusal.Detail) // some refusals have none
		return refusal
	}
	return err
}
