package project

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// DecoderOptions describe the service whose transactions a [Decoder] reads.
type DecoderOptions struct {
	Program     *model.Program
	Signature   model.Signature
	Partitioner model.Partitioner
	Recent      *model.Recent
	Logger      *warnings.Log
	Terms       fence.Terms // of the program
	// Observe returns the terms under which a transaction was committed. It gets every transaction.
	Observe func(c *waltz.Committed) (*fence.Terms, error)
	// KindName returns the name that the log has for a header, or "".
	KindName func(waltz.Header) string
	// Discards become dead letters behind which nothing waits. The checks of Open fill the map.
	Discards map[viewstate.Letter]viewstate.Discard
}

// Decoder reads committed transactions, and judges whether the instance understands them. All
// methods may be called concurrently.
type Decoder struct {
	DecoderOptions
	// unprotected has the kind with which another service has last changed an entity without its lock.
	unprotected map[waltz.LockName]*atomic.Pointer[model.Kind]
	features    map[*model.Index]string
	stopped     chan *model.Stop
	stopOnce    sync.Once
	names       sync.Map // of unknown kinds, by header
}

// NewDecoder returns a decoder.
func NewDecoder(o DecoderOptions) *Decoder {
	d := &Decoder{DecoderOptions: o, stopped: make(chan *model.Stop, 1)}
	d.unprotected = map[waltz.LockName]*atomic.Pointer[model.Kind]{}
	for name := range o.Program.Subjects {
		d.unprotected[name] = new(atomic.Pointer[model.Kind])
	}
	d.features = map[*model.Index]string{}
	for _, ix := range o.Program.Indexes() {
		d.features[ix] = ix.Feature()
	}
	return d
}

// Decode reads a transaction for the tables or for the memory. If the instance does not understand
// it, the instance must end at once: another one may be faster at the tables, and this one would
// continue to decide. See [Decoder.Stopped].
func (d *Decoder) Decode(c waltz.Committed) (*model.Transaction, error) {
	t, err := d.Understand(c)
	if reason, is := err.(*model.Stop); is { //nolint:errorlint // Understand does not wrap it
		err = d.Stop(reason)
	}
	return t, err
}

// Stop ends the instance, and returns an error with which the applier stops, too.
func (d *Decoder) Stop(reason *model.Stop) error {
	d.stopOnce.Do(func() { d.stopped <- reason })
	return applier.WithClass(applier.ClassConfiguration, reason)
}

// Stopped gets the first reason for which the instance must end.
func (d *Decoder) Stopped() <-chan *model.Stop { return d.stopped }

// skipped stands for the data of a kind that the service does not have.
var skipped = &model.Parsed{}

// Understand reads a transaction. It judges only by the log, so it does the same on every instance
// and in every rebuild.
func (d *Decoder) Understand(c waltz.Committed) (*model.Transaction, error) {
	t := &model.Transaction{Committed: c, Parsed: skipped}
	terms, err := d.Observe(&t.Committed)
	if err != nil {
		return t, applier.WithClass(applier.ClassConfiguration, fmt.Errorf("read the service's fence: %w", err))
	}
	t.Fence = terms.Number
	// A log that has lost its tail uses the same IDs again, so the data is compared, too.
	if one, is := d.Discards[viewstate.Letter{Partition: c.Partition, ID: c.ID}]; is && one.Data == string(c.Data) {
		t.Failed = &failure{model.ErrDiscarded, applier.CodeHandler, model.ErrDiscarded.Error()}
		return t, nil
	}
	k := d.Program.ByHeader[c.Header]
	if k == nil {
		return t, d.checkUnknownKind(t)
	}
	k = k.Under(t.Fence)
	t.Superseded = terms.Number > d.Terms.Number && terms.Version == d.Terms.Version
	own := d.Signature.Own(&t.Committed)
	// A release that does not know the fence may commit after it. For indexes, that is another program.
	t.Own = own && (len(terms.Features) == 0 || c.Took(model.EntriesMarker()))
	if len(d.features) > 0 {
		t.Indexed = func(ix *model.Index) bool { return terms.Has(d.features[ix]) }
	}
	t.Parsed, err = d.Recent.Parse(k, &t.Committed)
	if err != nil {
		return t, d.undecodable(t, own, err)
	}
	if err := d.checkFields(t, own); err != nil {
		return t, err
	}
	t.Failed = cmp.Or(t.Failed, t.Err)
	if c.Stamp == 0 || t.Superseded { // a dead letter has lost its locks, and Recheck reads them again
		return t, nil
	}
	return t, d.checkLocks(t, own)
}

// Accepted returns the value of a transaction, or nil if the applier refuses it. After an error, there is no verdict.
func (d *Decoder) Accepted(c waltz.Committed) (any, error) {
	t, err := d.Understand(c)
	own := d.Signature.Own(&c)
	if err == nil && t.Superseded && !own { // the release that has judged it may be rolled back forever
		err = d.checkLocks(t, own)
	}

	_, outdated := errors.AsType[*model.Stop](err)
	if lacksFence := err != nil && t.Parsed == skipped; outdated || lacksFence {
		return nil, err
	}
	if stands := t.Failed == nil || t.Own; err == nil && stands { // a broken apply function does not undo the service's own decision
		return t.Value, nil
	}
	return nil, nil
}

// undecodable decides what becomes of a transaction whose data can't be decoded.
func (d *Decoder) undecodable(t *model.Transaction, own bool, err error) error {
	switch k := t.Kind; {
	case own, k.Write != nil && !k.Follows && d.changedTable(&t.Committed) != nil: // its writer has read it back
		return model.Outdated(&t.Committed, "this instance can't read the kind %q: %v: start a release whose type can decode it, and add another field instead of changing this one", k.Name, err)
	case k.Write != nil:
		t.Failed = &failure{err, applier.CodeDecode, "the data can't be decoded as the kind's type"}
		return nil
	}
	return err
}

// checkFields looks for fields that the program lacks.
func (d *Decoder) checkFields(t *model.Transaction, own bool) error {
	k := t.Kind
	c := &t.Committed
	if own && !k.JSON && len(k.Ignoring) == 0 && k.WriterHadMoreFields(c) {
		return model.Outdated(c, "the kind %q has more fields than this instance knows: start the version that has them; to skip them on purpose, declare the kind with Ignoring", k.Name)
	}
	for _, path := range t.Found.Unknown {
		if k.Follows || !own && !k.ChangesTables() || k.Ignores(path) || !own && c.Took(model.OwnFieldLock(path)) {
			continue
		}
		err := fmt.Errorf("this instance does not know the field %q of the kind %q: start the version that has it; if it was renamed, keep its old name in a json tag; to skip it on purpose, declare the kind with Ignoring(%[1]q)", path, k.Name)
		t.Failed = &failure{err, applier.CodeDecode, "the data has a field that the kind's type lacks"}
		if own || d.changedTable(c) != nil { // otherwise it may be a typo, and must not stop the service
			return model.Outdated(c, "%v", t.Failed)
		}
	}
	return nil
}

// changedTable returns a table of the service that a transaction says it changes, or nil.
func (d *Decoder) changedTable(c *waltz.Committed) *model.Table {
	for _, t := range d.Program.Tables {
		if !d.Program.Followed[t] && c.Took(model.Marker(t.Subject.LockName)) {
			return t
		}
	}
	return nil
}

// checkUnknownKind returns an error if a transaction of an unknown kind concerns the service.
func (d *Decoder) checkUnknownKind(t *model.Transaction) error {
	c := &t.Committed
	if d.Program.Ignored[c.Header] || c.Header == void.Header {
		return nil
	}
	const remedy = "start the version that has it; if it was renamed, declare it under its old name; or skip it on purpose, with Ignore"
	var reason *model.Stop
	if d.Signature.Own(c) {
		reason = model.Outdated(c, "this service has appended a kind that this instance does not know: %s", remedy)
	} else if table := d.changedTable(c); table != nil {
		reason = model.Outdated(c, "another service changes the table %s with a kind that this instance does not know: "+
			"declare the kind with Apply; use Ignore only if the kind changes none of this service's columns", table.Name)
	}
	if reason != nil {
		reason.Header = c.Header
		return reason
	}
	for name := range d.Program.Subjects {
		if c.Took(model.Marker(name)) {
			d.blockUnknown(t)
		}
	}
	if !d.Signature.OtherService(c) {
		d.checkUnsigned(t)
	}
	if t.Failed == nil && d.Logger.First(warnings.Topic{What: "skipped kinds"}) {
		d.Logger.Info("the log has kinds of transactions that this service leaves out: that is right if they belong to other services, and wrong if a kind was renamed", "partition", c.Partition)
	}
	return nil
}

// Named returns the reason with the name of the unknown kind.
func (d *Decoder) Named(reason *model.Stop) error {
	if reason.Header == 0 {
		return reason
	}
	if name := d.KindName(reason.Header); name != "" {
		return fmt.Errorf("kind %q, %w", name, reason)
	}
	return fmt.Errorf("header %d, %w", reason.Header, reason)
}
