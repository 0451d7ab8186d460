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
	// ErrConflict means that the log has another entry at this idx, or that a transaction has called
	// Owner.Finish again.
	ErrConflict = errors.New("conflict")
	// ErrSetup means that Fence is missing, too old or misconfigured. The message says what to do.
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
		" allow at least two, and more than your transactions use; if one of several hosts is"+
		" silent, set connect_timeout=2, or with pgx 4 a DialFunc that has a timeout")
	errNoConnection = failure(ErrConnectionLost, "no connection to the database")
	errRefusedLogin = failure(ErrConnectionLost, "no connection to the database") // see outlasts
	errReadOnly     = failure(ErrSetup, "the connection is read-only; connect to the primary")
	errTooOld       = failure(ErrSetup, "Fence in this database is older than 0.4.0; install the"+
		" current release, and then run `fence install`")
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

func join(own, cause error, writer string) error {
	words := without(writer, cause)
	if own == errNoConnection {
		words = oneLine.Replace(words)
	}
	return &joined{own, cause, own.Error() + ": " + escaped(words)}
}

// inWords adds another error's text to own, where that error must not decide what kind this is.
func inWords(own error, format, words string) error {
	return &joined{own, nil, own.Error() + fmt.Sprintf(format, escaped(words))}
}

var oneLine = strings.NewReplacer(":\n\t", ": ", "\n\t", "; ", "\n", "; ")

// without hides a writer, because some libraries print a statement's parameters in their errors.
func without(writer string, cause any) string {
	text := fmt.Sprint(cause)
	if err, _ := cause.(error); isLogin(err) { // pgx 5 has a line for each address
		text = oneLine.Replace(text)
	}
	if writer == "" {
		return text
	}
	return strings.ReplaceAll(text, writer, "(writer)")
}

// wordsOf is for an error inside a message of the log, which has the prefix already.
func wordsOf(err error) string { return strings.TrimPrefix(without("", err), "fencedb: ") }

var kinds = map[string]error{
	"ZF001": ErrRefused, "ZF002": ErrRefused, "ZF003": ErrRefused, "ZF004": ErrRefused,
	"ZF007": ErrRefused, "ZF009": ErrRefused, "ZF020": ErrRefused,
	"ZF012": ErrSetup, "ZF013": ErrConflict, "ZF016": ErrContended, "ZF017": ErrContended,
}

// codeOf returns Fence's code in err, or "".
func codeOf(err error) string {
	if refusal, ok := errors.AsType[*Error](FromDriver(err)); ok {
		return refusal.Code
	}
	return ""
}

// anyCodeOf returns Fence's code in err, or else the database's, or "".
func anyCodeOf(err error) string {
	if code := codeOf(err); code != "" {
		return code
	} else if stateIn(err) == "" && isDiskFull(err) {
		return "SQLITE_FULL"
	}
	return stateIn(err)
}

// field returns a text of a driver's error, or "". pgx and lib/pq have no methods for these.
func field(cause error, name string) string {
	if all := reflect.Indirect(reflect.ValueOf(cause)); all.Kind() == reflect.Struct {
		if one, found := all.Type().FieldByName(name); found && len(one.Index) == 1 &&
			one.Type.Kind() == reflect.String {
			return all.Field(one.Index[0]).String()
		}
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
		} else if own, ok := cause.(*joined); ok && errors.Is(own.own, ErrConnectionLost) {
			break // whatever code has ended the connection
		} else if _, several := cause.(joinedErrors); several { // its message has all of theirs
			continue
		} else if code == "" && len(message) > 5 && strings.HasPrefix(message, "ZF0") { // SQLite
			code = message[:5]
			if at := strings.LastIndex(message, ` {"code":"ZF`); at >= 0 {
				message, detail = message[:at], message[at:]
			}
		} else if !strings.HasPrefix(code, "ZF") {
			continue
		} else {
			detail = field(cause, "Detail")
		}
		if hint := field(cause, "Hint"); hint != "" {
			message += "; hint: " + hint
		}
		refusal := &Error{Code: code, kind: kinds[code], message: message}
		_ = json.Unmarshal([]byte(detail), &refusal.Detail) // some refusals have none
		return refusal
	}
	return err
}
