package notation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// KindsWait is how long a call waits for the names of kinds. They are in the metadata, and the log
// can be used while that is unreachable.
const KindsWait = 3 * time.Second

const (
	askPause     = 100 * time.Millisecond // between two questions for a header that had no name
	failurePause = time.Minute            // without any call, after the log has not answered
	namelessMax  = 1024                   // headers; further ones don't get a question of their own
	// A writer may declare a name just after its first transaction is committed. A reader waits for
	// it until the transaction is declareWait old, and asks after each declarePause.
	declareWait  = time.Second
	declarePause = 25 * time.Millisecond
)

// Names has the names of a log's kinds. A name never changes, so it asks the log only when it meets a
// header that may have got one since. Use NewNames to make one. It is safe for concurrent use.
type Names struct {
	client *waltz.Client

	mu       sync.Mutex
	all      map[waltz.Header]string // is replaced and never changed; nil until the log has answered
	nameless map[waltz.Header]bool   // the log was asked for these
	asked    time.Time
	failed   time.Time
	failure  error // at that time
}

// NewNames returns names that know nothing yet.
func NewNames(c *waltz.Client) *Names {
	return &Names{client: c, nameless: map[waltz.Header]bool{}}
}

// Known returns the names without asking. It is nil until the log has answered. Don't change it.
func (n *Names) Known() map[waltz.Header]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all
}

// Ask reads all names from the log. Don't change the result.
func (n *Names) Ask(ctx context.Context) (map[waltz.Header]string, error) {
	asking, cancel := context.WithTimeout(ctx, KindsWait)
	defer cancel()
	all, err := n.client.Kinds(asking)
	n.note(ctx, all, err)
	return n.Known(), err
}

// note adds the names of a call, or remembers its failure.
func (n *Names) note(ctx context.Context, more map[waltz.Header]string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case err == nil:
		maps.Copy(more, n.all)
		n.all, n.asked, n.failed = more, time.Now(), time.Time{}
	case ctx.Err() == nil && !errors.Is(err, waltz.ErrInvalid):
		n.failed = time.Now()
		n.failure = err
	}
}

// Of returns the name of a transaction's kind, or "". The error says that the log was asked and has
// not answered.
func (n *Names) Of(ctx context.Context, tx *waltz.Committed) (string, error) {
	h := tx.Header
	if !txn.CanHaveName(h) {
		return "", nil
	}
	pauses := retry.Backoff{Min: declarePause, Max: declareWait}
	for {
		pause := pauses.Next()
		name, ask := n.look(h)
		if !ask {
			return name, nil
		}
		all, err := n.Ask(ctx)
		if err != nil || all[h] != "" {
			return all[h], err
		}
		if !n.expects(h, time.Since(tx.Time).Abs() < declareWait && pause < declareWait) {
			return "", nil
		}
		if retry.Sleep(ctx, pause) != nil {
			return "", ctx.Err()
		}
	}
}

// expects reports whether to wait for the name of a header. That is done once for a header, and only
// if its transaction is young.
func (n *Names) expects(h waltz.Header, young bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nameless[h] || len(n.nameless) >= namelessMax {
		return false
	}
	if !young {
		n.nameless[h] = true
	}
	return young
}

// Has reports whether the log is known to have a name.
func (n *Names) Has(ctx context.Context, name string) bool {
	found, _ := n.Of(ctx, &waltz.Committed{Header: txn.HeaderOf(name)}) // without an answer, it is not known
	return found == name
}

// Lacks reports whether it is certain that nobody has declared a name before the call. A log that has no room for
// names may have refused it.
func (n *Names) Lacks(ctx context.Context, name string) bool {
	if missing, paused := n.undeclared([]string{name}); len(missing) == 0 || paused != nil {
		return false
	}
	all, err := n.Ask(ctx)
	return err == nil && all[txn.HeaderOf(name)] == "" && len(all) < metadata.KindsMax
}

// internalHeaders are those of Waltz's own kinds that are known without the log's metadata.
var internalHeaders = []waltz.Header{txn.HeaderOf(fence.Kind), txn.HeaderOf(horizon.Kind), txn.HeaderOf(reaction.Kind)}

// Internal reports whether a transaction is of one of Waltz's own kinds, whose names begin with "waltz.".
func (n *Names) Internal(ctx context.Context, tx *waltz.Committed) bool {
	if slices.Contains(internalHeaders, tx.Header) {
		return true
	}
	name, _ := n.Of(ctx, tx) // in doubt, a transaction is shown
	return strings.HasPrefix(name, "waltz.")
}

// look returns the name of a header, or says whether to ask for it. A header that is new is asked for at
// once, so that its first transaction has the name, too.
func (n *Names) look(h waltz.Header) (name string, ask bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if name := n.all[h]; name != "" || time.Since(n.failed) < failurePause {
		return name, false
	}
	if !n.nameless[h] && len(n.nameless) < namelessMax {
		return "", true
	}
	if time.Since(n.asked) < askPause {
		return "", false
	}
	n.asked = time.Now()
	return "", true
}

// Check returns an error if a name has the header of another one, so that readers would mistake its
// transactions. It changes nothing in the log. While the log does not answer, it goes by the names that it knows.
func (n *Names) Check(ctx context.Context, names ...string) error {
	names, paused := n.undeclared(names)
	if len(names) == 0 {
		return nil
	}
	all := n.Known()
	if paused == nil {
		all, _ = n.Ask(ctx) // Declare reports the failure
	}
	added := map[waltz.Header]string{}
	for _, name := range slices.Sorted(slices.Values(names)) {
		h := txn.HeaderOf(name)
		if other := cmp.Or(all[h], added[h], name); other != name {
			return fmt.Errorf("the kinds %q and %q have the same header %d, so readers can't tell them apart: choose another name", other, name, h)
		}
		added[h] = name
	}
	return nil
}

// undeclared returns the names that the log is not known to have. If the log has not answered a short
// time ago, it also returns that error.
func (n *Names) undeclared(names []string) (_ []string, paused error) {
	n.mu.Lock()
	all := n.all
	if time.Since(n.failed) < failurePause {
		paused = n.failure
	}
	n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return all[txn.HeaderOf(name)] == name }), paused
}

// Declare tells the log those names that it is not known to have. For a while after the log has not
// answered, it only returns that error again.
func (n *Names) Declare(ctx context.Context, names ...string) error {
	names, paused := n.undeclared(names)
	if len(names) == 0 {
		return nil
	}
	if paused != nil {
		return paused
	}
	declaring, cancel := context.WithTimeout(ctx, KindsWait)
	defer cancel()
	err := n.client.DeclareKinds(declaring, names...)
	more := map[waltz.Header]string{}
	for _, name := range names {
		more[txn.HeaderOf(name)] = name
	}
	n.note(ctx, more, err)
	return err
}
