package extension

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"
)

// Opened has the personal values that one attempt of a reaction has decrypted. An erasure does not reach the attempt's
// error, which is printed and stored. So these values are removed from it.
type Opened struct {
	mu     sync.Mutex
	values []string
	bytes  int
}

// openedBytesMax limits the values that an attempt keeps. Beyond it, the whole text of the error is removed.
const openedBytesMax = 1 << 20

const placeholder = "[personal data]"

type openedKey struct{}

// WithOpened returns the context for an attempt.
func WithOpened(ctx context.Context) (context.Context, *Opened) {
	o := new(Opened)
	return context.WithValue(ctx, openedKey{}, o), o
}

// NoteOpened adds a value to the attempt of a context, if it has one.
func NoteOpened(ctx context.Context, value string) {
	o, has := ctx.Value(openedKey{}).(*Opened)
	if !has || value == "" {
		return
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.bytes += len(value); o.bytes <= openedBytesMax {
		o.values = append(o.values, value)
	}
}

// Redact returns an error that matches err, and whose text lacks the values.
func (o *Opened) Redact(err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil || o.bytes == 0 {
		return err
	}
	if o.bytes > openedBytesMax {
		return redacted{err, "the error is not shown, because the attempt has opened too much personal data to remove it"}
	}

	var all []string
	for _, value := range o.values {
		all = append(all, spellings(value)...)
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may begin another

	var pairs []string
	for _, spelling := range all {
		pairs = append(pairs, spelling, placeholder)
	}
	return redacted{err, strings.NewReplacer(pairs...).Replace(err.Error())}
}

// spellings returns the forms in which errors usually quote a value.
func spellings(value string) []string {
	inJSON, _ := json.Marshal(value) // a string can't fail
	inGo := strconv.Quote(value)
	return []string{
		value, strings.ToLower(value), strings.ToUpper(value), url.QueryEscape(value), url.PathEscape(value),
		string(inJSON[1 : len(inJSON)-1]), inGo[1 : len(inGo)-1], html.EscapeString(value),
		inASCII(inGo[1:len(inGo)-1], `\u%04x`), inASCII(inGo[1:len(inGo)-1], `\u%04X`),
	}
}

// inASCII escapes all other characters, as the JSON encoders of Python, PHP and .NET do.
func inASCII(text, format string) string {
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, format, unit)
		}
	}
	return string(escaped)
}

type redacted struct {
	cause error
	text  string
}

func (r redacted) Error() string { return r.text }
func (r redacted) Unwrap() error { return r.cause }
