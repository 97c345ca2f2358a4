package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
)

func TestFaults(t *testing.T) {
	answer := func(code, severity string) *pgconn.PgError {
		return &pgconn.PgError{Code: code, Severity: severity, SeverityUnlocalized: severity, Message: "secret 4711", Detail: "Key (a)=(4711)"}
	}
	for _, c := range []struct {
		err   error
		class applier.Class
	}{
		{answer("40001", "ERROR"), applier.ClassRetry},
		{answer("40P01", "ERROR"), applier.ClassRetry},
		{answer("40XXX", "ERROR"), applier.ClassRetry},
		{answer("55P03", "ERROR"), applier.ClassBackOff},
		{answer("57P01", "FATAL"), applier.ClassBackOff},
		{answer("08P01", "FATAL"), applier.ClassBackOff}, // PgBouncer
		{answer("25006", "ERROR"), applier.ClassBackOff},
		{answer("53300", "FATAL"), applier.ClassBackOff},
		{answer("53100", "ERROR"), applier.ClassPage},
		{answer("58030", "ERROR"), applier.ClassPage},
		{answer("23505", "ERROR"), applier.ClassData},
		{answer("22001", "ERROR"), applier.ClassData},
		{answer("22ZZZ", "ERROR"), applier.ClassData},
		{answer("54000", "ERROR"), applier.ClassData},
		{answer("44000", "ERROR"), applier.ClassData},
		{answer("P0001", "ERROR"), applier.ClassData},
		{answer("42P01", "ERROR"), applier.ClassConfiguration},
		{answer("42501", "ERROR"), applier.ClassConfiguration},
		{answer("28P01", "FATAL"), applier.ClassConfiguration},
		{answer("3D000", "FATAL"), applier.ClassConfiguration},
		{answer("26000", "ERROR"), applier.ClassConfiguration},
		{answer("0A000", "ERROR"), applier.ClassConfiguration},
		{answer("XX001", "ERROR"), applier.ClassConfiguration},
		{answer("25P02", "ERROR"), applier.ClassBug},
		{answer("99999", "ERROR"), applier.ClassBug},
		{&pgconn.PgError{Code: "0A000", Message: "gecachter Plan darf den Ergebnistyp nicht ändern", Routine: "RevalidateCachedQuery"}, applier.ClassRetry},
		{&lostError{io.ErrUnexpectedEOF}, applier.ClassBackOff},
		{&lostError{answer("57P03", "FATAL")}, applier.ClassBackOff},
		{&lostError{answer("28000", "FATAL")}, applier.ClassConfiguration},

		// Of COMMIT: an answer is an answer, the rest is open.
		{&commitError{answer("23503", "ERROR")}, applier.ClassData}, // a deferred constraint
		{&commitError{answer("40001", "ERROR")}, applier.ClassRetry},
		{&commitError{answer("40003", "ERROR")}, applier.ClassUnknown},
		{&commitError{answer("08007", "ERROR")}, applier.ClassUnknown},
		{&commitError{answer("57P01", "FATAL")}, applier.ClassUnknown}, // perhaps while it waited for a standby
		{&commitError{&lostError{io.EOF}}, applier.ClassUnknown},
		{&commitError{context.Canceled}, applier.ClassUnknown},
	} {
		f, is := fault(fmt.Errorf("wrapped: %w", c.err))
		require.True(t, is)
		require.Equal(t, c.class, f.Class, "%v", c.err)
		require.NotContains(t, f.Text, "4711", "no values")
	}
	for _, err := range []error{nil, errors.New("a handler's"), io.EOF, context.Canceled} {
		_, is := fault(err)
		require.False(t, is, "%v", err)
	}
}

func TestFaultNamesWhatIsWrong(t *testing.T) {
	f, _ := fault(&pgconn.PgError{Code: "23505", ConstraintName: "t_pkey", TableName: "t", Detail: "Key (id)=(4711) already exists."})
	require.Equal(t, applier.Fault{Class: applier.ClassData, Code: "23505", Text: "unique_violation, constraint t_pkey, table t"}, f)
	denied := &pgconn.PgError{Routine: "aclcheck_error", Message: "permission denied for table t"}
	require.Contains(t, describe("insufficient_privilege", denied), "table t")
	f, _ = fault(&pgconn.PgError{Code: "22ZZZ", ColumnName: "c"})
	require.Equal(t, "column c", f.Text)
	f, _ = fault(&pgconn.PgError{Code: "XX000"})
	require.Empty(t, f.Text)
}

func TestFaultNamesAMissingPartition(t *testing.T) {
	db, err := OpenDB(migrated(t))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "CREATE TABLE parted (id int) PARTITION BY RANGE (id)")
	require.NoError(t, err)

	_, err = db.ExecContext(t.Context(), "INSERT INTO parted VALUES (4711)")

	f, _ := fault(err)
	require.Equal(t, applier.ClassData, f.Class)
	require.Contains(t, f.Text, "no partition of the table takes the row")
	require.NotContains(t, f.Text, "4711")
}

func TestFaultNamesThePlaceOfWrongSQL(t *testing.T) {
	db, err := OpenDB(migrated(t))
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "CREATE TABLE cards (balance int)")
	require.NoError(t, err)

	for statement, place := range map[string]string{
		"UPDATE cards SET balance = credits + 4711": `column "credits" does not exist`,
		"UPDATE cards SET credits = 4711":           `column "credits" of relation "cards" does not exist`,
		"UPDATE crads SET balance = 4711":           `relation "crads" does not exist`,
		"UPDATE cards SET balance = asb(4711)":      "function asb(integer) does not exist",
		"UPDATE cards SET balance 4711":             "at character 26 of the statement",
	} {
		_, err = db.ExecContext(t.Context(), statement)

		f, _ := fault(err)
		require.Contains(t, f.Text, place)
		require.NotContains(t, f.Text, "4711")
	}
}

// Every code with a class of its own is well-formed and has a name.
func TestTableOfStates(t *testing.T) {
	for code, s := range states {
		require.Len(t, code, 5)
		require.NotEmpty(t, s.name)
	}
	for family := range families {
		require.Len(t, family, 2)
	}
}

// An expression that fails for a value is an error of the data, even with the code of wrong SQL.
func TestFailingExpressions(t *testing.T) {
	db, err := OpenDB(migrated(t))
	require.NoError(t, err)
	defer db.Close()
	for query, data := range map[string]bool{
		"SELECT 'NaN'::numeric::int":               true,
		"SELECT date_trunc('timezone', now())":     true,
		"SELECT date_bin('1 month', now(), now())": true,
		"SELECT to_number('1', '9.9.9')":           true,
		"SELECT '$$$'::text::jsonpath":             true,
		"SELECT jsonb_path_exists('1', '$x')":      true,
		"SELECT array_position('{{1}}'::int[], 1)": true,
		"SELECT array_remove('{{1}}'::int[], 1)":   true,
		"SELECT 1 1":                               false,
		"SELECT 1::nothing":                        false,
		"SELECT count(DISTINCT 1) OVER ()":         false,
	} {
		_, err := db.ExecContext(t.Context(), query)
		f, is := FaultOf(err)
		require.True(t, is, query)
		require.Equal(t, data, f.Class == applier.ClassData, "%s: %v", query, err)
	}
}

func TestStandbyIsReadOnly(t *testing.T) {
	f, _ := fault(&pgconn.PgError{Code: "25006"})
	require.True(t, f.ReadOnly)
}
