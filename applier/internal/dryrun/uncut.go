package dryrun

import (
	"context"
	"regexp"

	"github.com/waltz-log/waltz/waltz"
)

// lastSpace matches the end of a JSON string whose last character is whitespace.
var lastSpace = regexp.MustCompile(`( |\\[tnfr]|\\u000[bB])"`)

// Uncut returns work that also fails if a text is too long only by its trailing whitespace. The databases silently cut
// that off, so a key would become another one, whose lock the transaction lacks. They do refuse the text if it ends in a
// letter. Services don't need this, because they know the columns of their keys.
func (t Tables) Uncut(kind string, apply Work) Work {
	return func(ctx context.Context, c waltz.Committed) error {
		err := apply(ctx, c)
		if t.Misfit(err) != "" || t.Interrupted(ctx, kind, err) != nil || !lastSpace.Match(c.Data) {
			return err
		}

		c.Data = lastSpace.ReplaceAllLiteral(c.Data, []byte(`n"`)) // this letter is also valid after a backslash
		if again := apply(ctx, c); t.Misfit(again) == tooLong || t.Interrupted(ctx, kind, again) != nil {
			return again
		}
		return err
	}
}
