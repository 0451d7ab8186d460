package fencedb // The table of errors: which ones are transient.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// causes returns err and every error that it wraps or joins, depth first. From 5.6 on, pgx joins
// one error for each address that it has tried. errors.As would find only the first of them.
func causes(err error) []error {
	if err == nil {
		return nil
	}
	all := []error{err}
	if several, ok := err.(joinedErrors); ok {
		for _, one := range several.Unwrap() {
			all = append(all, causes(one)...)
		}
	}
	return append(all, causes(errors.Unwrap(err))...)
}

type joinedErrors interface{ Unwrap() []error }

func sqlState(err error) string {
	if server, ok := err.(interface{ SQLState() string }); ok {
		return server.SQLState()
	}
	return ""
}

// stateIn returns the SQLSTATE of the first server's error among the causes of err, or "".
func stateIn(err error) string {
	for _, cause := range causes(err) {
		if state := sqlState(cause); state != "" {
			return state
		}
	}
	return ""
}

var (
	contention  = map[string]bool{"40001": true, "40P01": true, "55P03": true, "57014": true}
	brokenState = regexp.MustCompile(`^(08...|57P..|25P0[34]|53300)$`)
	// PgBouncer gives all its errors the SQLSTATE 08P01. PostgreSQL gives it to a wrong number of
	// parameters.
	final08P01 = regexp.MustCompile(`authentication failed|no such (user|database)|does not exist|` +
		`login rejected|: not allowed|unsupported startup parameter|SSL required|bind message`)
	// The second form is the server's objection to the client's certificate.
	badCertificate = regexp.MustCompile(`^x509: |^tls: .*certificate`)
	// pgx has only these words for a host that target_session_attrs rules out.
	notPrimary = regexp.MustCompile(`^(read only connection|server is in standby mode)$`)
	// pgx 5 begins the error of each address with that address and its host's name.
	ofAddress  = regexp.MustCompile(`^([^(\n]*(?::|\.s\.PGSQL\.)[0-9]+) \(`)
	lockedFile = regexp.MustCompile(`database (table |schema )?is locked`)
	noTLS      = regexp.MustCompile(`server refused TLS|SSL is not enabled on the server`)
)

// endsConnection tells whether a server says with this very error that it is unavailable.
func endsConnection(cause error) bool {
	state := sqlState(cause)
	if state == "XX000" {
		// Only a proxy names no routine. Proxies have this code for a wrong password too.
		return (isFatal(cause) || field(cause, "Routine") == "") &&
			!strings.Contains(cause.Error(), "authentication failed")
	}
	return brokenState.MatchString(state) && !(state == "08P01" && final08P01.MatchString(cause.Error()))
}

// isFatal tells whether this very error is a server's FATAL or PANIC.
func isFatal(cause error) bool {
	severity := field(cause, "SeverityUnlocalized")
	if severity == "" {
		severity = field(cause, "Severity")
	}
	return sqlState(cause) != "" && (severity == "FATAL" || severity == "PANIC")
}

// isLogin tells whether err is a driver's failure to connect. lib/pq passes a FATAL on only then,
// and otherwise makes it an ErrBadConn.
func isLogin(err error) bool {
	return slices.ContainsFunc(causes(err), func(cause error) bool {
		_, ofPq := cause.(interface{ Fatal() bool })
		return ofPq && field(cause, "Severity") == "FATAL" ||
			strings.HasPrefix(cause.Error(), "failed to connect to `") // pgx 4 has no type for this
	})
}

// wasEnded tells whether the server has ended an open connection, with whatever code.
func wasEnded(err error) bool { return slices.ContainsFunc(causes(err), isFatal) && !isLogin(err) }

// isAnswer tells whether err is the database's answer to a statement.
func isAnswer(err error) bool {
	for _, cause := range causes(err) {
		if strings.HasSuffix(reflect.TypeOf(cause).String(), "sqlite3.Error") {
			return !strings.HasPrefix(cause.Error(), "unable to open database file")
		}
	}
	return stateIn(err) != "" && !isLogin(err)
}

// notConnected converts the error of a call that may have had to connect. Once the session has
// connected, no failure to connect is a mistake in its setup.
func (s *Session) notConnected(ctx context.Context, err error) error {
	switch {
	case err == nil || ctx.Err() != nil || !isClosed(s.connected),
		isAnswer(err) || isReadOnly(err) || isPoolClosed(err):
		return err
	case !isTransient(err) && (isRejected(err) || noTLS.MatchString(err.Error())):
		return join(errRefusedLogin, err, "")
	}
	return join(errNoConnection, err, "")
}

// lostIfStuck converts the error of a statement on a connection that nobody else is using. If a
// connection ends just after a server's error, lib/pq leaves it in the pool, and then takes it for
// busy for ever. In a transaction, the same words mean that the application has left rows open.
func lostIfStuck(err error) error {
	if err != nil && err.Error() == "pq: there is already a query being processed on this connection" {
		return asConnectionLost(err)
	}
	return err
}

// isPoolClosed tells whether the application has closed its *sql.DB or pgxpool.
func isPoolClosed(err error) bool {
	return err.Error() == "sql: database is closed" || err.Error() == "closed pool"
}

// isRejected tells whether a server or a certificate has failed in a way that waiting does not
// repair. That outweighs the other addresses that were down.
func isRejected(err error) bool {
	barred, standby := map[string]bool{}, map[string]bool{}
	unavailable, address := false, ""
	for _, cause := range causes(err) {
		if found := ofAddress.FindStringSubmatch(cause.Error()); found != nil {
			address = found[1] // its causes follow
		}
		switch state := sqlState(cause); {
		case endsConnection(cause):
			unavailable = true
		case notPrimary.MatchString(cause.Error()):
			standby[address] = true
		case state == "28000":
			barred[address] = true
		case state != "" && !contention[state] && state != "25006",
			badCertificate.MatchString(cause.Error()):
			return true
		}
	}
	// After any failure with TLS, sslmode=prefer tries without, which pg_hba.conf may forbid.
	for address := range standby {
		delete(barred, address)
	}
	return len(barred) > 0 && !unavailable
}

// isBroken tells whether err says that the connection ended, or that none could be made for now.
func isBroken(err error) bool {
	if is(err, ErrConnectionLost, driver.ErrBadConn, sql.ErrConnDone) || wasEnded(err) {
		return true
	}
	_, network := errors.AsType[*net.OpError](err)
	_, lookup := errors.AsType[*net.DNSError](err)
	ended := slices.ContainsFunc(causes(err), func(cause error) bool {
		// pgx 4 has no value for a closed connection.
		return endsConnection(cause) || strings.HasSuffix(cause.Error(), "conn closed")
	})
	return (network || lookup || ended || errors.Is(err, io.ErrUnexpectedEOF)) && !isRejected(err)
}

func isReadOnly(err error) bool {
	for _, cause := range causes(err) {
		if notPrimary.MatchString(cause.Error()) {
			return !isRejected(err)
		}
	}
	state := stateIn(err)
	return state == "25006" || errors.Is(err, errReadOnly) ||
		state == "0A000" && strings.Contains(err.Error(), "during recovery") // see begin
}

// isCancelled tells whether err is how a driver reports that a statement's context was cancelled.
func isCancelled(err error) bool {
	return is(err, context.Canceled, sql.ErrTxDone) || stateIn(err) == "57014"
}

func isLocked(err error) bool {
	return err != nil && lockedFile.MatchString(err.Error()) && !errors.Is(err, errNotOpen)
}

func isDiskFull(err error) bool {
	return stateIn(err) == "53100" && !isBroken(err) ||
		err != nil && strings.Contains(err.Error(), "database or disk is full")
}

func isUnknownFunction(err error) bool {
	return stateIn(err) == "42883" || err != nil && strings.Contains(err.Error(), "no such function")
}

// isTransient tells whether the same call may succeed in a moment; see docs/reference/errors.md.
func isTransient(err error) bool {
	return contention[stateIn(err)] || isBroken(err) || isReadOnly(err) || isLocked(err)
}

func is(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
