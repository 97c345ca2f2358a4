package project

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/waltz"
)

// failure is why a transaction becomes a dead letter. It implements applier.Coded.
type failure struct {
	error
	code   string
	reason string // has no values of the transaction
}

func (f *failure) Unwrap() error                  { return f.error }
func (f *failure) FaultCode() (code, text string) { return f.code, f.reason }

// QuarantineKeys returns what later transactions wait for if this one becomes a dead letter: the rows
// and entities that it changes, by name and by lock. If it can't be read or evaluated, it may change
// whatever its locks guard, so these count too.
func (d *Decoder) QuarantineKeys(t *model.Transaction) (all []string) {
	if t.Kind != nil && t.Kind.Foreign() {
		all = followedKeys(t)
	}
	if follows(t) || errors.Is(t.Failed, model.ErrDiscarded) {
		return all
	}
	add := func(u *model.Use) { all = append(all, u.Name(), lockKey(u.Lock.Hash())) }
	for i := range t.Entities {
		add(&t.Entities[i].Use)
	}
	for i := range t.Locked() {
		add(&t.Writes[i].Use)
	}
	if t.Failed != nil {
		for _, hash := range d.rowLocks(&t.Committed) {
			all = append(all, lockKey(hash))
		}
	}
	return all
}

func lockKey(hash uint64) string { return "#" + strconv.FormatUint(hash, 16) }

// rowLocks returns the locks of a transaction that may be those of rows.
func (d *Decoder) rowLocks(c *waltz.Committed) []uint64 {
	markers, _ := model.Markers(c)
	others := []uint64{
		d.Signature.Service.Hash(), d.Signature.Version.Hash(), model.CountLock(markers).Hash(),
		model.EntriesMarker().Hash(), model.ByHandLock().Hash(), uint64(txn.HashKey([]byte(c.Key))),
		waltz.LockName(txn.BookkeepingLock).ID(0).Hash(), waltz.LockName(txn.FingerprintLock).ID(0).Hash(), waltz.LockName(txn.RequestIDLock).ID(0).Hash(),
	}
	for name := range d.Program.Subjects {
		others = append(others, model.Marker(name).Hash())
	}
	return slices.DeleteFunc(c.LockHashes(), func(hash uint64) bool { return slices.Contains(others, hash) })
}

// errUnknownKind is in the failures of kinds that are neither declared nor ignored.
var errUnknownKind = errors.New("the kind is neither declared nor ignored")

// checkUnsigned handles a transaction of an unknown kind that does not say what it changes. Only the
// hashes of its locks are known, and any of them may be that of a row.
func (d *Decoder) checkUnsigned(t *model.Transaction) {
	c := &t.Committed
	retried := c.Stamp == 0 // a dead letter has lost its locks
	if len(d.Program.Subjects) == 0 || !retried && !concern.TakesLocks(c) || d.hasIgnoredPrefix(c) {
		return
	}
	d.blockUnknown(t)
}

// Some writers declare a name only after its first commit. nameWait is how long after a commit the name may take to
// come, and namePause the time between two lookups.
const (
	nameWait  = time.Second
	namePause = 20 * time.Millisecond
)

// hasIgnoredPrefix reports whether the name of a transaction's kind begins with a prefix that the service ignores.
func (d *Decoder) hasIgnoredPrefix(c *waltz.Committed) bool {
	if len(d.Program.IgnoredPrefixes) == 0 {
		return false
	}

	name := d.kindName(c.Header)
	if name == "" { // the transaction would become a dead letter
		age := max(0, time.Since(c.Time)) // the log's clock may be ahead
		ctx, cancel := context.WithTimeout(context.Background(), nameWait-age)
		defer cancel()
		for name == "" && retry.Sleep(ctx, namePause) == nil {
			name = d.kindName(c.Header)
		}
	}
	return d.Program.IgnoredPrefixes.Match(name)
}

// isCapture reports whether a kind belongs to a capture. Before 0.5.0, its records lacked the bookkeeping lock.
func isCapture(kind string) bool { return strings.HasPrefix(kind, "waltz.capture.") }

// kindName is KindName with a cache. A log has at most 1,000 names, and never changes one.
func (d *Decoder) kindName(h waltz.Header) string {
	if name, known := d.names.Load(h); known {
		return name.(string)
	}
	name := d.KindName(h)
	if name != "" {
		d.names.Store(h, name)
	}
	return name
}

// Blocks reports whether a transaction becomes a dead letter because its kind is unknown. It needs no data.
func (d *Decoder) Blocks(c *waltz.Committed) bool {
	if d.Program.ByHeader[c.Header] != nil || d.Program.Ignored[c.Header] || len(d.Program.Subjects) == 0 {
		return false
	}
	for name := range d.Program.Subjects {
		if c.Took(model.Marker(name)) {
			return true
		}
	}
	return !d.Signature.OtherService(c) && concern.TakesLocks(c) && !isCapture(d.kindName(c.Header)) && !d.hasIgnoredPrefix(c)
}

func (d *Decoder) blockUnknown(t *model.Transaction) {
	name := d.kindName(t.Committed.Header)
	if isCapture(name) {
		return
	}
	kind := fmt.Sprint("header ", t.Committed.Header)
	if name != "" {
		kind = strconv.Quote(name)
	}
	err := fmt.Errorf("%s: %w, and it takes locks that may be those of the service's rows: declare it with Apply, or name it in Ignore; then retry it", kind, errUnknownKind)
	t.Failed = &failure{err, applier.CodeNoHandler, kind + ": " + errUnknownKind.Error()}
}

// Superseded returns why an instance must not apply a transaction of a release with a higher Fence and the same tables.
func Superseded(c *waltz.Committed, fence int) *model.Stop {
	return model.Outdated(c, "it was committed under fence %d, by a release that has the same Version and may apply it in another way: start that release; "+
		"if that release was rolled back, it decides nothing: run it until the tables have caught up, and then start this release again", fence)
}

// Guard returns the step that stops the instance before a transaction that it must not apply.
func (d *Decoder) Guard() Step {
	return func(_ context.Context, _ model.View, batch []*model.Transaction) error {
		for _, t := range batch {
			c := &t.Committed
			if t.Superseded {
				return d.Stop(Superseded(c, t.Fence))
			}
		}
		return nil
	}
}
