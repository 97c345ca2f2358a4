package mysql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier"
)

// This file has all differences between MariaDB and MySQL: the version, the words of
// statements, and the error numbers that only one of them has or that mean something
// else there.

// server is the kind of a server and its version.
type server struct {
	mariaDB             bool
	tiDB                bool // the version is that of the MySQL that it imitates
	major, minor, patch int
}

// parseVersion parses the answer to SELECT VERSION(), such as
// "10.11.6-MariaDB-1:10.11" or "8.0.36-0ubuntu0.22.04.1". MariaDB may also say
// "5.5.5-10.6.1-MariaDB", for the sake of old replicas.
func parseVersion(text string) (server, error) {
	s := server{mariaDB: strings.Contains(strings.ToLower(text), "mariadb")}
	s.tiDB = strings.Contains(text, "TiDB")
	number := text
	if s.mariaDB {
		number = strings.TrimPrefix(number, "5.5.5-")
	}
	end := strings.IndexFunc(number, func(r rune) bool { return r != '.' && (r < '0' || r > '9') })
	if end >= 0 {
		number = number[:end]
	}
	parts := strings.Split(number, ".")
	if len(parts) < 2 {
		return s, fmt.Errorf("the server's version %q is neither MariaDB's nor MySQL's", text)
	}
	for i, to := range []*int{&s.major, &s.minor, &s.patch} {
		if i < len(parts) && parts[i] != "" {
			n, err := strconv.Atoi(parts[i])
			if err != nil {
				return s, fmt.Errorf("version %q of the server: %w", text, err)
			}
			*to = n
		}
	}
	return s, s.supported()
}

// supported returns an error if the server lacks something that this package needs.
func (s server) supported() error {
	switch {
	case s.tiDB && !s.atLeast(8, 0, 19):
		return &SettingError{
			"version", "TiDB, which imitates " + s.String(), "MySQL 8.0.19 or later",
			"Waltz is untested on TiDB, and needs SQL that this version of MySQL lacks; use MariaDB or MySQL",
		}
	case s.mariaDB && !s.atLeast(10, 6, 0):
		return &SettingError{"version", s.String(), "MariaDB 10.6 or later", "upgrade the server"}
	case !s.mariaDB && !s.atLeast(8, 0, 19):
		return &SettingError{"version", s.String(), "MySQL 8.0.19 or later", "upgrade the server"}
	}
	return nil
}

func (s server) atLeast(major, minor, patch int) bool {
	return slices.Compare([]int{s.major, s.minor, s.patch}, []int{major, minor, patch}) >= 0
}

func (s server) String() string {
	name := "MySQL"
	if s.mariaDB {
		name = "MariaDB"
	}
	return fmt.Sprintf("%s %d.%d.%d", name, s.major, s.minor, s.patch)
}

// isolation returns the name of the session variable for the isolation level. MariaDB has
// the same name as MySQL since 11.1.
func (s server) isolation() string {
	if s.mariaDB && !s.atLeast(11, 1, 0) {
		return "tx_isolation"
	}
	return "transaction_isolation"
}

// endsIdleConnections reports whether the variable that idle returns also ends
// connections without an SQL transaction. In that case, the pool must close them earlier.
func (s server) endsIdleConnections() bool { return !s.mariaDB }

// idle returns the name of the session variable that limits how long an SQL transaction
// may be idle, in seconds.
func (s server) idle() string {
	if s.mariaDB {
		return "idle_write_transaction_timeout"
	}
	return "wait_timeout"
}

// statusTable returns the table with the server's status variables. Every user may read it.
func (s server) statusTable() string {
	if s.mariaDB {
		return "information_schema.global_status"
	}
	return "performance_schema.global_status"
}

// upsertAlias returns the text after the rows of an INSERT that gives them a name for the
// next clause.
func (s server) upsertAlias() string {
	if s.mariaDB {
		return ""
	}
	return " AS new"
}

// inserted returns the expression for a value of the row that an INSERT could not insert.
// MySQL has deprecated VALUES() since 8.0.20, but MariaDB has nothing else.
func (s server) inserted(column string) string {
	if s.mariaDB {
		return "VALUES(" + column + ")"
	}
	return "new." + column
}

// tableRow returns the word before each row of a VALUES that is used as a table.
func (s server) tableRow() string {
	if s.mariaDB {
		return ""
	}
	return "ROW"
}

// numbers returns the error numbers that only this kind of server has. For MariaDB,
// see https://mariadb.com/kb/en/mariadb-error-code-reference/. For MySQL, see
// https://dev.mysql.com/doc/mysql-errors/8.0/en/server-error-reference.html.
func (s server) numbers() map[uint16]number {
	if s.mariaDB {
		return mariaDBNumbers
	}
	return mySQLNumbers
}

var mariaDBNumbers = map[uint16]number{
	1927: {"ER_CONNECTION_KILLED", applier.ClassBackOff, plain},
	1969: {"ER_STATEMENT_TIMEOUT", applier.ClassBackOff, plain},
	4025: {"ER_CONSTRAINT_FAILED", applier.ClassData, plain}, // of CHECK
	4078: {"ER_ILLEGAL_PARAMETER_DATA_TYPES2_FOR_OPERATION", applier.ClassConfiguration, plain},
	4161: {"ER_UNKNOWN_DATA_TYPE", applier.ClassConfiguration, plain},
	4166: {"ER_DATA_CONVERSION_ERROR", applier.ClassData, values},

	// An expression has failed.
	1916: {"ER_DATA_OVERFLOW", applier.ClassData, values},
	1917: {"ER_DATA_TRUNCATED", applier.ClassData, values},
	1918: {"ER_BAD_DATA", applier.ClassData, values},
	1977: {"ER_CANNOT_CONVERT_CHARACTER", applier.ClassData, values},
	4024: {"ER_INVALID_NTILE_ARGUMENT", applier.ClassData, plain},
	4035: {"ER_JSON_BAD_CHR", applier.ClassData, plain},
	4036: {"ER_JSON_NOT_JSON_CHR", applier.ClassData, plain},
	4037: {"ER_JSON_EOS", applier.ClassData, plain},
	4038: {"ER_JSON_SYNTAX", applier.ClassData, plain},
	4039: {"ER_JSON_ESCAPING", applier.ClassData, plain},
	4040: {"ER_JSON_DEPTH", applier.ClassData, plain},
	4041: {"ER_JSON_PATH_EOS", applier.ClassData, plain},
	4042: {"ER_JSON_PATH_SYNTAX", applier.ClassData, plain},
	4043: {"ER_JSON_PATH_DEPTH", applier.ClassData, plain},
	4044: {"ER_JSON_PATH_NO_WILDCARD", applier.ClassData, plain},
	4045: {"ER_JSON_PATH_ARRAY", applier.ClassData, plain},
	4046: {"ER_JSON_ONE_OR_ALL", applier.ClassData, plain},
	4051: {"ER_JSON_PATH_EMPTY", applier.ClassData, plain},
	4103: {"ER_ARGUMENT_OUT_OF_RANGE", applier.ClassData, plain},
	4176: {"ER_JSON_TABLE_ERROR_ON_FIELD", applier.ClassData, plain},
	4178: {"ER_JSON_TABLE_SCALAR_EXPECTED", applier.ClassData, plain},
	4179: {"ER_JSON_TABLE_MULTIPLE_MATCHES", applier.ClassData, plain},
}

var mySQLNumbers = map[uint16]number{
	3024: {"ER_QUERY_TIMEOUT", applier.ClassBackOff, plain},
	3032: {"ER_SERVER_OFFLINE_MODE", applier.ClassBackOff, plain},
	3101: {"ER_TRANSACTION_ROLLBACK_DURING_COMMIT", applier.ClassRetry, plain}, // group replication
	3572: {"ER_LOCK_NOWAIT", applier.ClassRetry, plain},
	3819: {"ER_CHECK_CONSTRAINT_VIOLATED", applier.ClassData, plain},
	3100: {"ER_RUN_HOOK_ERROR", applier.ClassBackOff, plain}, // group replication, before COMMIT: the member left
	4031: {"ER_CLIENT_INTERACTION_TIMEOUT", applier.ClassBackOff, plain},

	// A value does not fit a JSON column, or an index on an expression.
	3157: {"ER_JSON_DOCUMENT_TOO_DEEP", applier.ClassData, plain},
	3751: {"ER_WARN_DATA_TRUNCATED_FUNCTIONAL_INDEX", applier.ClassData, plain},
	3752: {"ER_WARN_DATA_OUT_OF_RANGE_FUNCTIONAL_INDEX", applier.ClassData, plain},
	3905: {"ER_EXCEEDED_MV_KEYS_NUM", applier.ClassData, plain},
	3906: {"ER_EXCEEDED_MV_KEYS_SPACE", applier.ClassData, plain},
	3907: {"ER_FUNCTIONAL_INDEX_DATA_IS_TOO_LONG", applier.ClassData, plain},

	// An expression has failed, and its SQLSTATE does not say so.
	3143: {"ER_INVALID_JSON_PATH", applier.ClassData, values},
	3149: {"ER_INVALID_JSON_PATH_WILDCARD", applier.ClassData, plain},
	3153: {"ER_JSON_VACUOUS_PATH", applier.ClassData, plain},
	3154: {"ER_JSON_BAD_ONE_OR_ALL_ARG", applier.ClassData, plain},
	3165: {"ER_INVALID_JSON_PATH_ARRAY_CELL", applier.ClassData, plain},
	3513: {"ER_INVALID_BITWISE_OPERANDS_SIZE", applier.ClassData, plain},
	3514: {"ER_INVALID_BITWISE_AGGREGATE_OPERANDS_SIZE", applier.ClassData, plain},
	3684: {"ER_REGEXP_BUFFER_OVERFLOW", applier.ClassData, plain},
	3685: {"ER_REGEXP_ILLEGAL_ARGUMENT", applier.ClassData, plain},
	3686: {"ER_REGEXP_INDEX_OUTOFBOUNDS_ERROR", applier.ClassData, plain},
	3687: {"ER_REGEXP_INTERNAL_ERROR", applier.ClassData, plain},
	3688: {"ER_REGEXP_RULE_SYNTAX", applier.ClassData, plain},
	3689: {"ER_REGEXP_BAD_ESCAPE_SEQUENCE", applier.ClassData, plain},
	3690: {"ER_REGEXP_UNIMPLEMENTED", applier.ClassData, plain},
	3691: {"ER_REGEXP_MISMATCHED_PAREN", applier.ClassData, plain},
	3692: {"ER_REGEXP_BAD_INTERVAL", applier.ClassData, plain},
	3693: {"ER_REGEXP_MAX_LT_MIN", applier.ClassData, plain},
	3694: {"ER_REGEXP_INVALID_BACK_REF", applier.ClassData, plain},
	3695: {"ER_REGEXP_LOOK_BEHIND_LIMIT", applier.ClassData, plain},
	3696: {"ER_REGEXP_MISSING_CLOSE_BRACKET", applier.ClassData, plain},
	3697: {"ER_REGEXP_INVALID_RANGE", applier.ClassData, plain},
	3698: {"ER_REGEXP_STACK_OVERFLOW", applier.ClassData, plain},
	3699: {"ER_REGEXP_TIME_OUT", applier.ClassData, plain},
	3700: {"ER_REGEXP_PATTERN_TOO_BIG", applier.ClassData, plain},
	3854: {"ER_CANNOT_CONVERT_STRING", applier.ClassData, values},
	3887: {"ER_REGEXP_INVALID_CAPTURE_GROUP_NAME", applier.ClassData, plain},
	3900: {"ER_REGEXP_INVALID_FLAG", applier.ClassData, plain},
	3988: {"ER_IMPOSSIBLE_STRING_CONVERSION", applier.ClassData, values},
	4007: {"ER_REGEX_NUMBER_TOO_BIG", applier.ClassData, plain},
}
