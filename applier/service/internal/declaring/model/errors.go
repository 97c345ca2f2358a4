package model

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ErrNotFound is in the errors of [NotFound].
var ErrNotFound = errors.New("not found")

// Refusal is the reason of a decline that the request itself has caused.
type Refusal struct {
	Reason  error
	Missing bool // the request names something that does not exist; otherwise it is invalid
}

func (r Refusal) Error() string { return r.Reason.Error() }
func (r Refusal) Unwrap() error { return r.Reason }

// Is reports whether target is ErrNotFound, and something is missing.
func (r Refusal) Is(target error) bool { return target == ErrNotFound && r.Missing }

// Invalid declines a request that can never succeed.
func Invalid(reason error) error { return txcontext.Decline(Refusal{Reason: reason}) }

// NotFound declines a request that names something which does not exist.
func NotFound(reason error) error {
	return txcontext.Decline(Refusal{Reason: reason, Missing: true})
}

// Missing declines a request because a row does not exist.
func Missing(u *Use) error { return NotFound(fmt.Errorf("%s does not exist", u)) }

// Collision is the reason of a decline for which the application has not asked: the transaction's row or unique
// value exists already.
type Collision struct{ Reason error }

func (c Collision) Error() string { return c.Reason.Error() }
func (c Collision) Unwrap() error { return c.Reason }

// Stop is the reason why an instance must not go beyond a transaction.
type Stop struct {
	Text     string
	Outdated bool         // another release of the service understands the transaction
	Header   waltz.Header // of the unknown kind, whose name is not in Text; otherwise 0
}

func (s *Stop) Error() string { return s.Text }

// Is reports whether target is registry.ErrOutdated, and the instance is outdated.
func (s *Stop) Is(target error) bool { return s.Outdated && target == registry.ErrOutdated }

// Outdated returns the reason to stop before a transaction that the instance does not understand.
func Outdated(c *waltz.Committed, format string, args ...any) *Stop {
	place := fmt.Sprintf("transaction %d of partition %d: ", c.ID, c.Partition)
	return &Stop{Text: place + fmt.Sprintf(format, args...), Outdated: true}
}

// Recovered calls a function of the application, and turns a panic into an error.
func Recovered(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	return f()
}

// ErrDiscarded is why a new version does not apply a transaction, even if it could. Later decisions were made without it.
var ErrDiscarded = errors.New("an operator has discarded it in the version that serves")
