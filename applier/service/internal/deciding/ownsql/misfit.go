package ownsql

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/waltz-log/waltz/applier/internal/dryrun"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/spelling"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// BlameKey returns the error of an entity's function, or a refusal if the key has caused it.
func (c *Checker) BlameKey(u *model.Use, err error) error {
	if err == nil {
		return nil
	}
	switch why := c.dry.Misfit(err); {
	case why == "":
		return err
	case why == dryrun.BadCharacter && strings.ContainsFunc(u.Key, func(r rune) bool { return r == 0 || r >= utf8.RuneSelf }),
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
