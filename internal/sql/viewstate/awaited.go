package viewstate

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// CodeDiscarded replaces the error code of a mark when an operator discards the transaction that follows it.
const CodeDiscarded = "discarded"

// Awaited is a transaction before which an instance waits, because its release does not know all of it.
// The instance stores it as the error code of the mark.
//
// The note may arrive just after another instance has applied the transaction. So it counts only while the
// mark is right before that transaction.
type Awaited struct {
	ID     txn.ID
	Header txn.Header
	What   string // AwaitsKind, AwaitsCodec, or AwaitsField followed by the field's path
}

// What a release does not know of a transaction.
const (
	AwaitsKind  = "kind"
	AwaitsCodec = "codec"
	AwaitsField = "."
)

// awaitedCodeMax is the size of the column, in bytes.
const awaitedCodeMax = 64

// Code returns the error code for the mark. A long path is cut.
func (a Awaited) Code() string {
	code := strings.ReplaceAll(fmt.Sprintf("waits %d %d %s", a.ID, a.Header, a.What), "\x00", "?")
	return strings.ToValidUTF8(code[:min(len(code), awaitedCodeMax)], "")
}

// IsAwaited reports whether an error code is the note of a wait, which may be outdated.
func IsAwaited(code string) bool { return strings.HasPrefix(code, "waits ") }

// AwaitedAfter returns the transaction before which an instance waits, from a mark and its error code.
func AwaitedAfter(mark txn.ID, code string) (a Awaited, waits bool) {
	words := strings.SplitN(code, " ", 4)
	if len(words) < 4 {
		return a, false
	}

	a.What = words[3]
	_, err := fmt.Sscanf(code, "waits %d %d", &a.ID, &a.Header)
	return a, err == nil && a.ID == mark+1
}

// ExplainWait says why an instance waits, and what helps. what is that of [Awaited]. handled means that a
// release of the view has a handler for the kind.
func ExplainWait(what, kind string, handled bool) string {
	if field, is := strings.CutPrefix(what, AwaitsField); is {
		return fmt.Sprintf("because the running release does not know the field %q of the kind %q: "+
			"deploy the release that has the field, under its old JSON name if you have renamed it, or, if the tables will never need it, one whose handler is declared with Ignoring(%[1]q)", field, kind)
	}
	if what == AwaitsCodec {
		return fmt.Sprintf("because the running release can't decode it as the kind %q: deploy a release that can", kind)
	}
	if handled {
		return fmt.Sprintf("because only another release handles the kind %q: deploy that release again, or read its log output if it has stopped", kind)
	}

	text := fmt.Sprintf("because the running release does not know the kind %q: "+
		"deploy a release that handles it, or one that has %[1]q in applier.Options.Ignore", kind)
	if _, err := strconv.Atoi(kind); err == nil {
		return text + "; the log has no name for this kind, so no prefix in Ignore can match it: " +
			"if it has a name, declare that with waltz log kinds --declare NAME, which needs no deploy"
	}
	if team, _, has := strings.Cut(kind, "."); has {
		return text + fmt.Sprintf(" (%q if these are all another team's kinds)", team+".*")
	}
	return text
}
