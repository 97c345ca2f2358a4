package sqlite

import (
	"errors"
	"fmt"
	"strings"

	sqlite3 "modernc.org/sqlite"

	"github.com/waltz-log/waltz/applier"
)

// result describes a primary result code.
type result struct {
	name  string
	class applier.Class
}

// results are the primary result codes. See https://www.sqlite.org/rescode.html.
var results = map[int]result{
	1:  {"SQLITE_ERROR", applier.ClassConfiguration}, // bad SQL, missing table or column
	2:  {"SQLITE_INTERNAL", applier.ClassBug},
	3:  {"SQLITE_PERM", applier.ClassConfiguration},
	4:  {"SQLITE_ABORT", applier.ClassBackOff},
	5:  {"SQLITE_BUSY", applier.ClassBackOff},   // another connection writes
	6:  {"SQLITE_LOCKED", applier.ClassBackOff}, // within this process
	7:  {"SQLITE_NOMEM", applier.ClassPage},
	8:  {"SQLITE_READONLY", applier.ClassConfiguration},
	9:  {"SQLITE_INTERRUPT", applier.ClassBackOff},
	10: {"SQLITE_IOERR", applier.ClassPage},
	11: {"SQLITE_CORRUPT", applier.ClassConfiguration},
	12: {"SQLITE_NOTFOUND", applier.ClassBug},
	13: {"SQLITE_FULL", applier.ClassPage},
	14: {"SQLITE_CANTOPEN", applier.ClassPage},
	15: {"SQLITE_PROTOCOL", applier.ClassRetry},       // too many readers raced for the WAL
	17: {"SQLITE_SCHEMA", applier.ClassConfiguration}, // the driver has prepared again already
	18: {"SQLITE_TOOBIG", applier.ClassData},
	19: {"SQLITE_CONSTRAINT", applier.ClassData},
	20: {"SQLITE_MISMATCH", applier.ClassData},
	21: {"SQLITE_MISUSE", applier.ClassBug},
	22: {"SQLITE_NOLFS", applier.ClassConfiguration},
	23: {"SQLITE_AUTH", applier.ClassConfiguration},
	25: {"SQLITE_RANGE", applier.ClassConfiguration}, // more arguments than the statement has places
	26: {"SQLITE_NOTADB", applier.ClassConfiguration},
}

// extended has the names of those extended codes that tell an operator more.
var extended = map[int]string{
	261: "SQLITE_BUSY_RECOVERY", 517: "SQLITE_BUSY_SNAPSHOT", 773: "SQLITE_BUSY_TIMEOUT", 262: "SQLITE_LOCKED_SHAREDCACHE",
	275: "SQLITE_CONSTRAINT_CHECK", 787: "SQLITE_CONSTRAINT_FOREIGNKEY", 1299: "SQLITE_CONSTRAINT_NOTNULL",
	1555: "SQLITE_CONSTRAINT_PRIMARYKEY", 1811: "SQLITE_CONSTRAINT_TRIGGER", 2067: "SQLITE_CONSTRAINT_UNIQUE",
	2579: "SQLITE_CONSTRAINT_ROWID", 3091: "SQLITE_CONSTRAINT_DATATYPE",
	266: "SQLITE_IOERR_READ", 778: "SQLITE_IOERR_WRITE", 1034: "SQLITE_IOERR_FSYNC", 5130: "SQLITE_IOERR_SHMMAP",
	1032: "SQLITE_READONLY_DBMOVED", 264: "SQLITE_READONLY_RECOVERY",
}

// noMemory is SQLITE_NOMEM. The SQL transaction may be too large for the available
// memory.
const noMemory = 7

// triggerCode is the code of an error that a trigger raises. The application writes
// its message, so it may contain values.
const triggerCode = 1811

// commitError is an error of COMMIT. If the sync after the write has failed, SQLite
// may still have written the commit to the WAL.
type commitError struct{ err error }

func (e *commitError) Error() string { return "commit: " + e.err.Error() }
func (e *commitError) Unwrap() error { return e.err }

// fault classifies an error of SQLite.
func fault(err error) (applier.Fault, bool) {
	e, is := errors.AsType[*sqlite3.Error](err)
	if !is {
		return applier.Fault{}, false
	}
	r, known := results[e.Code()&0xff]
	if !known {
		r = result{fmt.Sprintf("SQLITE_%d", e.Code()), applier.ClassBug}
	}
	f := applier.Fault{Class: r.class, Code: r.name, Text: e.Error(), TooMuch: e.Code()&0xff == noMemory, Locked: e.Code()&0xff == busyCode}
	if name, has := extended[e.Code()]; has {
		f.Code = name
	}
	if e.Code() == triggerCode {
		f.Text = ""
	}
	if reason := refusedValue(e); reason != "" {
		f.Class = applier.ClassData
		f.Text = reason
	}
	if _, commit := errors.AsType[*commitError](err); commit && r.class == applier.ClassPage {
		f = f.AtCommit()
	}
	return f, true
}

// readOnlyCode is SQLITE_READONLY.
const readOnlyCode = 8

// refusedWrite reports whether a snapshot has tried to write or to lock rows. SQLite has no FOR UPDATE. Directly
// after the name of a table, it takes FOR for an alias.
func refusedWrite(err error) bool {
	e, is := errors.AsType[*sqlite3.Error](err)
	if !is {
		return false
	}

	text := strings.ToLower(e.Error())
	return e.Code() == readOnlyCode || strings.Contains(text, `near "for": syntax`) || strings.Contains(text, `near "update": syntax`)
}

// valueErrors are the beginnings of the messages with which functions refuse their arguments. They
// have the same code as wrong SQL. The rest of such a message may have values.
var valueErrors = []string{
	"integer overflow", "malformed JSON", "bad JSON path", "JSON path error", "JSON path too deep",
	"JSON nested too deep", "JSON cannot hold BLOB values", "json_object() labels must be TEXT",
	"ESCAPE expression must be a single character", "LIKE or GLOB pattern too complex",
	"argument of ntile must be", "second argument to nth_value must be",
	errNoNumber.Error(), errDigits.Error(),
}

// refusedValue returns the entry of valueErrors that an error has, or "".
func refusedValue(e *sqlite3.Error) string {
	for _, reason := range valueErrors {
		if strings.HasPrefix(e.Error(), "SQL logic error: "+reason) {
			return reason
		}
	}
	return ""
}

// FaultOf classifies an error of SQLite as a view does. It returns false for other errors. Use it for
// a statement on [OpenDB].
func FaultOf(err error) (applier.Fault, bool) { return fault(err) }

// Transient reports whether an error of SQLite may pass without a change to the program. For
// example, the database is locked, or its disk is full. A view retries such errors by itself. Use
// Transient to retry [Open], or a statement on [OpenDB]. A file that can't be opened is not
// transient here, because its path is usually wrong.
func Transient(err error) bool {
	f, is := fault(err)
	return is && f.Class.Transient() && f.Code != "SQLITE_CANTOPEN"
}
