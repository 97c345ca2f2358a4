package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// commitError is an error of COMMIT. Unless the server says whether it has committed,
// the outcome is unknown.
type commitError struct{ err error }

func (e *commitError) Error() string { return "commit: " + e.err.Error() }
func (e *commitError) Unwrap() error { return e.err }

// SettingError means that the view can't work with the server or one of its settings.
type SettingError struct {
	Setting   string
	Got, Want string
	Fix       string
}

func (e *SettingError) Error() string {
	return fmt.Sprintf("%s is %s, want %s: %s", e.Setting, e.Got, e.Want, e.Fix)
}

// statementFormat is the error of a write at READ COMMITTED that the binary log can't take. It is not
// checked when connecting, because reading works, and so does a database that is not logged.
const statementFormat = 1665

// withSetting adds a [*SettingError] to an error of the server that one of its settings causes.
func withSetting(err error) error {
	if e, is := errors.AsType[*mysql.MySQLError](err); is && e.Number == statementFormat {
		return fmt.Errorf("%w (%w)", &SettingError{"binlog_format", "STATEMENT", "ROW or MIXED", "change it on the server, with SET GLOBAL and in its configuration"}, err)
	}
	return err
}

// hasNumber reports whether the server has answered with one of some errors.
func hasNumber(err error, numbers []uint16) bool {
	e, is := errors.AsType[*mysql.MySQLError](err)
	return is && slices.Contains(numbers, e.Number)
}

// fault classifies an error of the server, the driver or the connection.
func (s server) fault(err error) (applier.Fault, bool) {
	f, is := s.cause(err)
	_, commit := errors.AsType[*commitError](err)
	if !commit {
		return f, is
	}
	if !is {
		f = applier.Fault{Code: "commit", Text: "the answer to COMMIT is missing"}
	}
	// If the server says that it has rolled back, the outcome is known. With any
	// other error, the transaction may have been committed before the error.
	if f.Class != applier.ClassRetry {
		f = f.AtCommit()
	}
	return f, true
}

func (s server) cause(err error) (applier.Fault, bool) {
	if errors.Is(err, applier.ErrImplicitCommit) {
		return applier.Fault{Class: applier.ClassBug, Code: "implicit commit", Text: applier.ErrImplicitCommit.Error()}, true
	}
	if errors.Is(err, connlimit.ErrRefused) || errors.Is(err, connlimit.ErrFull) && !hasNumber(err, serverFull) {
		return applier.Fault{Class: applier.ClassBackOff, Code: connectionCode, Text: err.Error()}, true
	}
	if e, is := errors.AsType[*SettingError](withSetting(err)); is {
		return applier.Fault{Class: applier.ClassConfiguration, Code: e.Setting, Text: e.Error()}, true
	}
	if e, is := errors.AsType[*mysql.MySQLError](err); is {
		return s.numbered(e), true
	}
	if e, is := errors.AsType[*MissingRowsError](err); is {
		return applier.Fault{Class: applier.ClassData, Code: "missing rows", Text: e.Error()}, true
	}
	for _, c := range driverErrors {
		if errors.Is(err, c.err) {
			return applier.Fault{Class: c.class, Code: c.code, Text: c.err.Error()}, true
		}
	}
	if e, is := errors.AsType[net.Error](err); is && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
		return applier.Fault{Class: applier.ClassBackOff, Code: "network", Text: e.Error()}, true
	}
	return applier.Fault{}, false
}

// Transient reports whether an error of the server, or of the connection to it, may pass without a
// change to the program. For example, the server is starting, or has no free connection. A view
// retries such errors by itself. Use Transient to retry [Open], or a statement on [OpenDB].
func Transient(err error) bool {
	for _, s := range []server{{mariaDB: true}, {mariaDB: false}} { // its kind may not be known yet
		if f, is := s.cause(err); is && f.Class.Transient() {
			return true
		}
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// FaultOf classifies an error of the server, or of the connection to it, as a view does. It returns
// false for other errors. Use it for a statement on [OpenDB].
func FaultOf(err error) (applier.Fault, bool) {
	var s server
	if e, is := errors.AsType[*mysql.MySQLError](err); is {
		_, s.mariaDB = mariaDBNumbers[e.Number]
	}
	return s.fault(err)
}

// connectionCode is the code for a lost connection.
const connectionCode = "connection"

// driverErrors are the errors that the driver and database/sql make themselves.
var driverErrors = []struct {
	err   error
	class applier.Class
	code  string
}{
	{mysql.ErrPktTooLarge, applier.ClassData, "packet"}, // a smaller batch may fit
	{errRowTooLarge, applier.ClassData, "packet"},
	{errNoNumber, applier.ClassData, "not a number"},
	{mysql.ErrInvalidConn, applier.ClassBackOff, connectionCode},
	{driver.ErrBadConn, applier.ClassBackOff, connectionCode},
	{sql.ErrConnDone, applier.ClassBackOff, connectionCode},
	{mysql.ErrMalformPkt, applier.ClassBackOff, connectionCode},
	{mysql.ErrPktSync, applier.ClassBackOff, connectionCode},
	{mysql.ErrPktSyncMul, applier.ClassBackOff, connectionCode},
	{mysql.ErrBusyBuffer, applier.ClassBackOff, connectionCode},
	{io.EOF, applier.ClassBackOff, connectionCode},
	{io.ErrUnexpectedEOF, applier.ClassBackOff, connectionCode},
	{net.ErrClosed, applier.ClassBackOff, connectionCode},
	{mysql.ErrNoTLS, applier.ClassConfiguration, "tls"},
	{mysql.ErrCleartextPassword, applier.ClassConfiguration, "password"},
	{mysql.ErrNativePassword, applier.ClassConfiguration, "password"},
	{mysql.ErrOldPassword, applier.ClassConfiguration, "password"},
	{mysql.ErrUnknownPlugin, applier.ClassConfiguration, "password"},
	{mysql.ErrOldProtocol, applier.ClassConfiguration, "protocol"},
}

// numbered finds the entry of an error number. It first looks at the numbers that
// only this kind of server has.
func (s server) numbered(e *mysql.MySQLError) applier.Fault {
	if e.Number == 1105 && strings.Contains(e.Message, "max_allowed_packet") { // one argument is too large; 1105 alone has no meaning
		return applier.Fault{Class: applier.ClassData, Code: "1105 ER_UNKNOWN_ERROR", Text: e.Message}
	}
	if e.Number == 1292 && strings.Contains(e.Message, sqldialect.OtherRow) { // a plain INSERT has this code for the same cause
		return applier.Fault{Class: applier.ClassData, Code: "1062 ER_DUP_ENTRY", Text: sqldialect.OtherRow}
	}
	n, known := s.numbers()[e.Number]
	if !known {
		n, known = numbers[e.Number]
	}
	if !known {
		n = number{fmt.Sprintf("error %d", e.Number), stateClass(string(e.SQLState[:])), values}
	}
	if e.Number == 1210 && strings.Contains(e.Message, "ESCAPE") { // of LIKE, which may be a column
		n.class = applier.ClassData
	}
	return applier.Fault{
		Class: n.class, Code: fmt.Sprintf("%d %s", e.Number, n.name), Text: strings.TrimSpace(n.text.of(e.Message) + characterSetRemedy(e)),
		TooMuch: tooMuch[e.Number], Locked: e.Number == lockTimeout, ReadOnly: readOnly[e.Number],
	}
}

// characterSetRemedy returns what to add to the text of an error if a column's character set lacks a character of a
// string. For other errors it returns "".
func characterSetRemedy(e *mysql.MySQLError) string {
	stored := e.Number == 1366 && strings.HasPrefix(e.Message, "Incorrect string value")
	compared := e.Number == 1267 && strings.Contains(e.Message, "COERCIBLE") // with a value, and not with another column
	converted := e.Number == 3854 || e.Number == 3988
	if !stored && !compared && !converted {
		return ""
	}
	return " (a string must be valid UTF-8, and its column needs the character set utf8mb4: use ALTER TABLE … CONVERT TO CHARACTER SET utf8mb4 COLLATE …)"
}

// stateClass guesses the class from the SQLSTATE, for error numbers that are in no
// table. New servers have new numbers.
func stateClass(state string) applier.Class {
	switch state[:2] {
	case "21", "22", "23", "44", "45":
		return applier.ClassData
	case "08":
		return applier.ClassBackOff
	case "40":
		return applier.ClassRetry
	case "0A", "28", "3D", "42":
		return applier.ClassConfiguration
	}
	return applier.ClassBug
}

// of returns the part of a message that has no values of rows.
func (t text) of(message string) string {
	switch t {
	case plain:
		return message
	case key:
		return from(message, " for key ")
	case column:
		return from(message, " for column ")
	}
	return ""
}

// from returns the end of a message, beginning at the last place where mark stands. The
// part before it has values, which may contain the mark, too.
func from(message, mark string) string {
	i := strings.LastIndex(message, mark)
	if i < 0 {
		return ""
	}
	return "a value" + message[i:]
}
