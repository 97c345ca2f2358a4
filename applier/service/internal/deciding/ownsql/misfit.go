package ownsql

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/service/internal/deciding/spelling"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// What is wrong with a value, in words for the caller.
const (
	tooLong      = "a text is too long"
	outOfRange   = "a number is out of range"
	badCharacter = "a text has a character that can't be stored"
	badForm      = "a value has the wrong form, or is out of range"
	missingValue = "a value is missing"
)

// misfits are the codes of PostgreSQL and MySQL that say that a value does not fit. Unique keys, foreign keys and
// checks are not among them, because they depend on the other rows.
var misfits = map[string]string{
	"22001": tooLong, "54000": tooLong, "1406": tooLong, "1118": tooLong,
	"3751": "a value is too long for an index, or has the wrong form", "3905": tooLong, "3906": tooLong, "3907": tooLong, // for an index on an expression
	"22003": outOfRange, "1264": outOfRange, "1690": outOfRange, "1365": outOfRange,
	"22021": badCharacter, "22P05": badCharacter, "1300": badCharacter, "3854": badCharacter, "3988": badCharacter,
	"1267": badCharacter, "1270": badCharacter, "1271": badCharacter, // a text can't be compared with a column of another character set
	"1366": "a value has the wrong form, or a character that can't be stored",
	"1265": badForm, "1292": badForm, "1367": badForm, "1411": badForm, "1416": badForm, "1441": badForm, "1525": badForm, "3140": badForm, "3141": badForm,
	"23502": missingValue, "1048": missingValue,
}

// misfit says what is wrong with a value that has caused an error. It returns "" for other errors, and for nil.
func (c *Checker) misfit(err error) string {
	if err == nil {
		return ""
	}
	f, is := c.Tables.Fault(err)
	code, _, _ := strings.Cut(f.Code, " ")
	switch {
	case misfits[code] != "":
		return misfits[code]
	case c.Dialect != sqldialect.PostgreSQL:
	case strings.HasPrefix(code, "22"):
		return badForm
	case !is && (strings.Contains(err.Error(), " than maximum value for ") || strings.Contains(err.Error(), " than minimum value for ")):
		return outOfRange // the driver has noticed it, and has no type for that
	}
	return ""
}

// BlameKey returns the error of an entity's function, or a refusal if the key has caused it.
func (c *Checker) BlameKey(u *model.Use, err error) error {
	if err == nil {
		return nil
	}
	switch why := c.misfit(err); {
	case why == "":
		return err
	case why == badCharacter && strings.ContainsFunc(u.Key, func(r rune) bool { return r == 0 || r >= utf8.RuneSelf }),
		c.Dialect == sqldialect.PostgreSQL && (quotes(err.Error(), u.Key) || strings.Contains(err.Error(), u.Key+" is ")):
		return refusedKey(u, spelling.ErrUnfit)
	}
	return err
}

// quotes reports whether a message of PostgreSQL quotes a value. Its translations have their own quotation marks.
func quotes(message, value string) bool {
	return slices.ContainsFunc([]string{`"%s"`, "»%s«", "«%s»", "« %s »", "„%s“", "”%s”", "“%s”"}, func(form string) bool {
		return strings.Contains(message, fmt.Sprintf(form, value))
	})
}

func refusedKey(u *model.Use, why error) error { return model.Invalid(fmt.Errorf("%s: %w", u, why)) }
