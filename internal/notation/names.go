package notation

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/waltz"
)

// KindsWait is how long a call waits for the names of kinds. They are in the metadata, and the log
// can be used while that is unreachable.
const KindsWait = 3 * time.Second

const (
	askPause     = 100 * time.Millisecond // between two questions for a header that had no name
	failurePause = time.Minute            // without any call, after the log has not answered
	namelessMax  = 1024                   // headers; further ones don't get a question of their own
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
	}
}

// Of returns the name of a header, or "". The error says that the log was asked and has not answered.
func (n *Names) Of(ctx context.Context, h waltz.Header) (string, error) {
	if !txn.CanHaveName(h) {
		return "", nil
	}
	name, ask := n.look(h)
	if !ask {
		return name, nil
	}
	all, err := n.Ask(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil && all[h] == "" && len(n.nameless) < namelessMax {
		n.nameless[h] = true
	}
	return all[h], err
}

// look returns the name of a header, or says whether to ask for it. Writers declare a name before they
// append. So a header that is new is asked for at once, and its first transaction has the name, too.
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

// Declare tells the log those names that it is not known to have. It does nothing for a while after
// the log has not answered.
func (n *Names) Declare(ctx context.Context, names ...string) error {
	n.mu.Lock()
	all, paused := n.all, time.Since(n.failed) < failurePause
	n.mu.Unlock()
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return all[txn.HeaderOf(name)] == name })
	if len(names) == 0 || paused {
		return nil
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
