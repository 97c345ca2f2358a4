package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/rowsecurity"
	"github.com/waltz-log/waltz/txcontext"
)

// state describes an SQLSTATE.
type state struct {
	name  string
	class applier.Class
}

// states are the codes whose class differs from that of their family, or whose name helps
// an operator. The names are from appendix A of PostgreSQL's manual
// (https://www.postgresql.org/docs/current/errcodes-appendix.html).
var states = map[string]state{
	// Run the transaction again. See chapter 13.5, serialization failure handling.
	"40000": {"transaction_rollback", applier.ClassRetry},
	"40001": {"serialization_failure", applier.ClassRetry},
	"40002": {"transaction_integrity_constraint_violation", applier.ClassData}, // a constraint that was deferred
	"40003": {"statement_completion_unknown", applier.ClassUnknown},
	"40P01": {"deadlock_detected", applier.ClassRetry},
	"72000": {"snapshot_too_old", applier.ClassRetry},

	// These pass with time: locks, limits, a server that stops or starts, a failover.
	"08007": {"transaction_resolution_unknown", applier.ClassUnknown},
	"25006": {"read_only_sql_transaction", applier.ClassBackOff}, // the server has become a standby
	"25P03": {"idle_in_transaction_session_timeout", applier.ClassBackOff},
	"25P04": {"transaction_timeout", applier.ClassBackOff},
	"55006": {"object_in_use", applier.ClassBackOff},
	"55P03": {"lock_not_available", applier.ClassBackOff},
	"57014": {"query_canceled", applier.ClassBackOff}, // statement_timeout, or an operator
	"57P01": {"admin_shutdown", applier.ClassBackOff},
	"57P02": {"crash_shutdown", applier.ClassBackOff},
	"57P03": {"cannot_connect_now", applier.ClassBackOff},
	"57P04": {"database_dropped", applier.ClassConfiguration},
	"57P05": {"idle_session_timeout", applier.ClassBackOff},
	"53300": {"too_many_connections", applier.ClassBackOff},
	"53200": {"out_of_memory", applier.ClassBackOff},

	// These pass when somebody does something.
	"53100": {"disk_full", applier.ClassPage},
	"53400": {"configuration_limit_exceeded", applier.ClassPage},
	"58030": {"io_error", applier.ClassPage},

	// Data.
	"21000": {"cardinality_violation", applier.ClassData}, // ON CONFLICT DO UPDATE has the same row twice: use Fold
	"22001": {"string_data_right_truncation", applier.ClassData},
	"22003": {"numeric_value_out_of_range", applier.ClassData},
	"22012": {"division_by_zero", applier.ClassData},
	"22P02": {"invalid_text_representation", applier.ClassData},
	"22021": {"character_not_in_repertoire", applier.ClassData},
	"23502": {"not_null_violation", applier.ClassData},
	"23503": {"foreign_key_violation", applier.ClassData},
	"23505": {"unique_violation", applier.ClassData},
	"23514": {"check_violation", applier.ClassData},
	"23P01": {"exclusion_violation", applier.ClassData},
	"P0001": {"raise_exception", applier.ClassData}, // raised by a trigger of the application

	// Configuration.
	"42501": {"insufficient_privilege", applier.ClassConfiguration},
	"42601": {"syntax_error", applier.ClassConfiguration},
	"42703": {"undefined_column", applier.ClassConfiguration},
	"42804": {"datatype_mismatch", applier.ClassConfiguration},
	"42883": {"undefined_function", applier.ClassConfiguration},
	"42P01": {"undefined_table", applier.ClassConfiguration},
	"42P05": {"duplicate_prepared_statement", applier.ClassConfiguration}, // there is a pooler that was not noticed
	"26000": {"invalid_sql_statement_name", applier.ClassConfiguration},   // the same
	"55000": {"object_not_in_prerequisite_state", applier.ClassConfiguration},

	// Errors of this package.
	"25P01": {"no_active_sql_transaction", applier.ClassBug},
	"25P02": {"in_failed_sql_transaction", applier.ClassBug},
}

// tooMuch are the codes of batches that took too long, or needed too many locks or
// too much memory. A smaller batch may succeed.
var tooMuch = map[string]bool{
	"25P03": true, "25P04": true, "57014": true, "53200": true, "55P03": true,
}

// families are the classes of all other codes, by their first two characters, unless they are [pgdial.Transient].
var families = map[string]applier.Class{
	"0A": applier.ClassConfiguration,
	"0L": applier.ClassConfiguration, "0P": applier.ClassConfiguration,
	"21": applier.ClassData, "22": applier.ClassData, "23": applier.ClassData,
	"28": applier.ClassConfiguration,
	"38": applier.ClassData, "39": applier.ClassConfiguration, // functions of the application
	"3D": applier.ClassConfiguration, "3F": applier.ClassConfiguration,
	"40": applier.ClassRetry,
	"42": applier.ClassConfiguration,
	"44": applier.ClassData, // WITH CHECK OPTION
	"54": applier.ClassData, // a row, or a statement, that is too large
	"F0": applier.ClassConfiguration,
	"P0": applier.ClassData, // PL/pgSQL
	"XX": applier.ClassConfiguration,
}

// lostError is an error of the connection.
type lostError struct{ err error }

func (e *lostError) Error() string { return "connection: " + pgdial.OneLine(e.err).Error() }
func (e *lostError) Unwrap() error { return e.err }

// commitError is an error of COMMIT.
type commitError struct{ err error }

func (e *commitError) Error() string { return "commit: " + e.err.Error() }
func (e *commitError) Unwrap() error { return e.err }

// unknown reports whether the SQL transaction may have been committed. If the connection
// still works after the error, the error is the answer to COMMIT. If the error ends the
// connection, nobody knows. For example, a server may have committed and be shut down
// while it waits for its standbys.
func (e *commitError) unknown() bool {
	p, is := errors.AsType[*pgconn.PgError](e.err)
	return !is || fatal(p)
}

func fatal(p *pgconn.PgError) bool {
	severity := cmp.Or(p.SeverityUnlocalized, p.Severity) // proxies send only the second
	return severity == "FATAL" || severity == "PANIC"
}

// connectionCode is the code for errors of the connection.
const connectionCode = "connection"

// fault classifies an error of PostgreSQL or of the connection to it.
func fault(err error) (applier.Fault, bool) {
	f, is := stateFault(err)
	if !is && errors.Is(err, txcontext.ErrSchemaChanged) {
		f, is = applier.Fault{Class: applier.ClassRetry, Code: "schema changed", Text: txcontext.ErrSchemaChanged.Error()}, true
	}
	if !is {
		if _, lost := errors.AsType[*lostError](err); lost || errors.Is(err, connlimit.ErrFull) || errors.Is(err, connlimit.ErrRefused) {
			f, is = applier.Fault{Class: applier.ClassBackOff, Code: connectionCode, Text: lostText(err)}, true
		}
	}
	if e, commit := errors.AsType[*commitError](err); commit && e.unknown() {
		f, is = f.AtCommit(), true
	}
	return f, is
}

func stateFault(err error) (applier.Fault, bool) {
	p, is := errors.AsType[*pgconn.PgError](err)
	if !is {
		return applier.Fault{}, false
	}
	s, known := states[p.Code]
	if !known {
		class, known := families[p.Code[:min(2, len(p.Code))]]
		if !known {
			class = applier.ClassBug
		}
		s = state{"", class}
	}
	switch {
	case errors.Is(err, guard.ErrReadOnly): // it has the code of a standby, but never passes
		return applier.Fault{Class: applier.ClassConfiguration, Code: p.Code, Text: guard.ErrReadOnly.Error()}, true
	case stalePlan(p):
		s = state{"stale_plan", applier.ClassRetry}
	case !s.class.Transient() && pgdial.Transient(err):
		s.class = applier.ClassBackOff
	case p.Routine == "check_enable_rls": // the message has only the table's name
		s = state{p.Message + ": " + rowsecurity.Remedy, applier.ClassPage}
	case p.Routine == "ExecFindPartition" && p.Code == "23514": // it has the code of a CHECK constraint
		s.name += ": no partition of the table takes the row, so create one for it"
	case refusedValue(p):
		s.class = applier.ClassData
	}
	return applier.Fault{
		Class: s.class, Code: p.Code, Text: describe(s.name, p),
		TooMuch: tooMuch[p.Code], Locked: p.Code == lockedCode, ReadOnly: refusedWrite(p),
	}, true
}

// refusedWrite reports whether a statement has failed because its SQL transaction is read-only.
func refusedWrite(err error) bool {
	p, is := errors.AsType[*pgconn.PgError](err)
	return is && p.Code == "25006"
}

// unsent reports whether a statement has failed because its connection was busy or closed.
func unsent(err error) bool { return errors.Is(err, errRowsOpen) || pgconn.SafeToRetry(err) }

// valueFiles are the source files of PostgreSQL whose functions compute values, and refuse some with
// the codes of wrong SQL.
var valueFiles = []string{
	"array_userfuncs.c", "arrayfuncs.c", "date.c", "formatting.c", "jsonpath_exec.c", "jsonpath_gram.y",
	"jsonpath_scan.l", "numeric.c", "timestamp.c", "tsquery.c", "tsvector_parser.c",
}

// refusedValue reports whether a function has refused its argument with a general code. For example,
// a cast of NaN to an integer is a "feature not supported". The message is no help, because the server
// may translate it.
func refusedValue(p *pgconn.PgError) bool {
	return slices.Contains([]string{"0A000", "42601", "42704"}, p.Code) && slices.Contains(valueFiles, p.File)
}

// stalePlan reports whether a prepared statement has failed because a table was
// changed. A new connection helps. The message is no help, because the server may translate it.
func stalePlan(p *pgconn.PgError) bool {
	otherTypes := p.Code == "0A000" && p.Routine == "RevalidateCachedQuery"
	otherColumns := p.Code == "08P01" && p.Routine == "PortalSetResultFormat" // behind a pooler
	return otherTypes || otherColumns
}

// nameCodes are the codes for a column, function or table that is unknown or ambiguous.
var nameCodes = []string{"42702", "42703", "42725", "42883", "42P01"}

// describe returns a description without the values that message and detail may
// contain.
func describe(name string, p *pgconn.PgError) string {
	parts := []string{name}
	for _, n := range []struct{ what, name string }{{"constraint", p.ConstraintName}, {"table", p.TableName}, {"column", p.ColumnName}, {"type", p.DataTypeName}} {
		if n.name != "" {
			parts = append(parts, fmt.Sprintf("%s %s", n.what, n.name))
		}
	}

	// For a missing privilege or object, only the message names the object, and it has no values.
	namesObject := p.Position > 0 && slices.Contains(nameCodes, p.Code)
	if namesObject || p.Routine == "aclcheck_error" {
		parts = append(parts, p.Message)
	}
	if p.Position > 0 {
		parts = append(parts, fmt.Sprintf("at character %d of the statement", p.Position))
	}

	if name == "" {
		parts = parts[1:]
	}
	return strings.Join(parts, ", ")
}

// connectionSuspect reports whether an error may come from the state of the connection,
// such as its prepared statements. Then the connection must be closed.
func connectionSuspect(err error) bool {
	f, is := fault(err)
	return is && f.Class != applier.ClassData
}

// Transient reports whether an error of PostgreSQL, or of the connection to it, may pass without a
// change to the program. For example, the server is starting, or has no free connection. A view
// retries such errors by itself. Use Transient to retry [Open], or a statement on [OpenDB].
func Transient(err error) bool {
	if f, is := stateFault(err); is {
		return f.Class.Transient()
	}
	return pgdial.Transient(err)
}

// FaultOf classifies an error of PostgreSQL as a view does. It returns false for other errors. Use it
// for a statement on [OpenDB].
func FaultOf(err error) (applier.Fault, bool) { return fault(err) }

// lostText says what happened to a connection. It returns "" for errors that may
// contain values of rows.
func lostText(err error) string {
	if e, is := errors.AsType[*pgconn.ConnectError](err); is {
		return pgdial.Cause(e)
	}
	if errors.Is(err, connlimit.ErrFull) || errors.Is(err, connlimit.ErrRefused) {
		return err.Error()
	}
	if e, is := errors.AsType[*net.OpError](err); is {
		return e.Error()
	}
	for _, known := range []error{io.ErrUnexpectedEOF, io.EOF, net.ErrClosed, pgconn.ErrConnClosed, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	return ""
}
