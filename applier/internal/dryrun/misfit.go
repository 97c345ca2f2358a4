package dryrun

import (
	"errors"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/txcontext"
)

// What is wrong with a value, in words for the caller.
const (
	tooLong      = "a text is too long"
	outOfRange   = "a number is out of range"
	BadCharacter = "a text has a character that can't be stored"
	badForm      = "a value has the wrong form, or is out of range"
	missingValue = "a value is missing"
)

// misfits are the codes of the databases that say that a value does not fit. Unique keys, foreign keys and
// checks are not among them, because they depend on the other rows.
var misfits = map[string]string{
	"22001": tooLong, "54000": tooLong, "1406": tooLong, "1118": tooLong,
	"3751": "a value is too long for an index, or has the wrong form", "3905": tooLong, "3906": tooLong, "3907": tooLong, // for an index on an expression
	"22003": outOfRange, "1264": outOfRange, "1690": outOfRange, "1365": outOfRange,
	"22021": BadCharacter, "22P05": BadCharacter, "1300": BadCharacter, "3854": BadCharacter, "3988": BadCharacter,
	"1267": BadCharacter, "1270": BadCharacter, "1271": BadCharacter, // a text can't be compared with a column of another character set
	"1366": "a value has the wrong form, or a character that can't be stored",
	"1265": badForm, "1292": badForm, "1367": badForm, "1411": badForm, "1416": badForm, "1441": badForm, "1525": badForm, "3140": badForm, "3141": badForm,
	"23502": missingValue, "1048": missingValue, "SQLITE_CONSTRAINT_NOTNULL": missingValue,
}

// Misfit says what is wrong with a value that has caused an error. It returns "" for other errors, and for nil.
func (t Tables) Misfit(err error) string {
	if err == nil {
		return ""
	}
	if unfit, is := errors.AsType[*UnfitError](err); is {
		return unfit.Why
	}
	f, is := t.Fault(err)
	code, _, _ := strings.Cut(f.Code, " ")
	switch {
	case misfits[code] != "":
		return misfits[code]
	case t.Dialect != sqldialect.PostgreSQL:
	case strings.HasPrefix(code, "22"):
		return badForm
	case !is && (strings.Contains(err.Error(), " than maximum value for ") || strings.Contains(err.Error(), " than minimum value for ")):
		return outOfRange // the driver has noticed it, and has no type for that
	}
	return ""
}

// UnfitError is a [txcontext.ErrUnfit]. Its text has no value, so a caller may see it.
type UnfitError struct{ Why string }

func (e *UnfitError) Error() string { return txcontext.ErrUnfit.Error() + ": " + e.Why }
func (e *UnfitError) Unwrap() error { return txcontext.ErrUnfit }

// Refused is logged for the first value of a kind that does not fit.
const Refused = "a request was refused, because it does not fit the tables: let the decision check that, or change the column or its index"
