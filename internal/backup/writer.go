package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/metadata"
)

// Writer adds to a backup. It collects records in memory until [Writer.Flush]. Only one goroutine may use
// it. After a failed Flush, open a new one.
type Writer struct {
	position    // its state includes what is not stored yet
	store       Store
	buf         []byte // the next object
	spare       []byte // the memory of the last one
	newManifest bool
	// sealedPoint is the recovery point that the last object has.
	sealedPoint *RecoveryPoint
	// passed is damage at the end of the chain, after which the writer continues. It may be nil.
	passed *DamageError
}

// OpenWriter opens the backup of a log, or begins it if the store is empty. Errors can be
// [ErrOtherLog], [ErrOverwrites], [ErrNewerFormat] and a [*DamageError].
//
// With packs, it continues after damage: the next checkpoint makes the damaged objects needless.
func OpenWriter(ctx context.Context, s Store, m Manifest) (*Writer, error) {
	w := &Writer{store: s, buf: begin(nil)}
	end, err := findEnd(ctx, s)
	if d := asDamage(err); d != nil && d.Object == headName {
		end, err = findEndWithoutHead(ctx, s, &m, d)
	}
	if errors.Is(err, ErrNoBackup) || isMissing(err) && end.Partitions == 0 {
		end, err = found(ctx, s, m)
	}
	packs := m.Packs || end.Packs
	if d := asDamage(err); d != nil && packs && end.Partitions > 0 {
		w.passed = d
		err = end.skipRest(ctx, s)
	}
	if err == nil {
		err = m.checkSame(s, &end.Manifest)
	}
	if err != nil {
		return nil, err
	}
	w.position = end.position
	if err := w.checkStore(ctx, end.base, packs); err != nil {
		return nil, err
	}
	w.newManifest = w.sum == "" // the next object needs a state
	w.AddKinds(m.Kinds)
	w.setPacks(packs)
	return w, nil
}

// findEndWithoutHead returns the end of a backup that has packs or is to get them. For any other,
// it returns the head's damage.
func findEndWithoutHead(ctx context.Context, s Store, m *Manifest, d *DamageError) (chainEnd, error) {
	base, _, err := lastCheckpoint(ctx, s, 0)
	switch {
	case err != nil:
		return chainEnd{}, err
	case base != nil:
		p := base.position
		p.State = base.clone()
		return findEndFrom(ctx, s, p)
	case !m.Packs:
		return chainEnd{}, d
	}
	p, err := first(ctx, s)
	if err != nil {
		return chainEnd{}, d
	}
	return findEndFrom(ctx, s, p)
}

// skipRest moves past all objects that exist, and keeps the state. So their records are copied again.
func (p *position) skipRest(ctx context.Context, s Store) error {
	p.sum = ""
	p.objects++
	for page, err := range listObjects(ctx, s, p.objects-1) {
		if err != nil {
			return err
		}
		p.objects = page[len(page)-1] + 1
	}
	return nil
}

// found begins a backup in a store without a head, or completes a beginning. It refuses a backup that
// has lost its head.
func found(ctx context.Context, s Store, m Manifest) (chainEnd, error) {
	if _, err := get(ctx, s, objectName(1)); !isMissing(err) {
		return findEnd(ctx, s) // another writer may have made the head by now
	}
	if err := s.Create(ctx, objectName(0), m.firstObject()); err != nil && !errors.Is(err, fs.ErrExist) {
		return chainEnd{}, fmt.Errorf("write %s in %s: %w", objectName(0), s, err)
	}
	p, err := first(ctx, s)
	if err != nil {
		return chainEnd{}, err
	}
	head, _ := finish(begin(nil), p.index(), &p.Manifest)
	if err := s.Create(ctx, headName, head); err != nil && !errors.Is(err, fs.ErrExist) {
		return chainEnd{}, fmt.Errorf("write %s in %s: %w", headName, s, err)
	}
	return findEnd(ctx, s)
}

// firstObject returns the bytes of object 0.
func (m *Manifest) firstObject() []byte {
	data, _ := finish(begin(nil), index{State: new(m.origin())}, m)
	return data
}

// replace makes an object, or replaces it.
func replace(ctx context.Context, s Store, name string, data []byte) error {
	if err := s.Replace(ctx, name, data); err != nil {
		return fmt.Errorf("write %s in %s: %w", name, s, err)
	}
	return nil
}

// checkSame returns an error if the log m is not the log of a backup.
func (m *Manifest) checkSame(s Store, stored *Manifest) error {
	switch {
	case m.ClusterKey == stored.ClusterKey && m.Partitions == stored.Partitions:
		return nil
	case slices.ContainsFunc(m.Ancestors, func(a metadata.Ancestor) bool { return a.Key == stored.ClusterKey }):
		return fmt.Errorf("%w: %s has the log %s, from which this log (%s) was restored. A restored log has a history of its own: back it up to a new, empty destination",
			ErrOtherLog, s, stored.ClusterKey, m.ClusterKey)
	}
	return fmt.Errorf("%w: %s has the log %q with the cluster key %s, and this is %q with %s. Correct the address, or give each log a destination of its own",
		ErrOtherLog, s, stored.Name, stored.ClusterKey, m.Name, m.ClusterKey)
}

// checkStore verifies the first and the last object, and that the store keeps an object that exists.
func (w *Writer) checkStore(ctx context.Context, base *checkpoint, packs bool) error {
	s := w.store
	if w.sum != "" && (base == nil || base.objects < w.objects) {
		switch last, err := get(ctx, s, objectName(w.objects-1)); {
		case packs && asDamage(err) != nil:
			w.passed = asDamage(err)
		case err != nil:
			return err
		case last.sum != w.sum && (!packs || last.Number > 0): // object 0 may have been replaced
			return damage(s, headName, "does not follow %s: one of them is from another backup", last.name)
		}
	}
	o, err := get(ctx, s, objectName(0))
	if packs && asDamage(err) != nil {
		o = &object{name: objectName(0), raw: w.firstObject()}
		err = replace(ctx, s, o.name, o.raw)
	}
	if err != nil {
		return err
	}
	switch err := s.Create(ctx, o.name, o.raw); {
	case err == nil:
		return fmt.Errorf("%s: %w: use a store that has conditional writes (If-None-Match)", s, ErrOverwrites)
	case !errors.Is(err, fs.ErrExist):
		return fmt.Errorf("write to %s: %w", s, err)
	}
	return nil
}

// index returns the index of a head at the position.
func (p *position) index() index {
	return index{
		Number: p.objects, Previous: p.sum, Complete: p.Complete(), State: &p.State, Point: p.storedPoint(),
		Checkpoints: p.checkpoints,
	}
}

// Add adds a copy of a frame, which must begin where its partition ends.
func (w *Writer) Add(f record.Frame) error {
	checked, err := checkFrame(f)
	if err != nil {
		return fmt.Errorf("add to the backup: %w", err)
	}
	return w.addChecked(checked)
}

func (w *Writer) addChecked(f frame) error {
	if err := w.add(f); err != nil {
		return fmt.Errorf("add to the backup: %w", err)
	}
	w.buf = append(w.buf, f.bytes...)
	return nil
}

// Reach makes a recovery point the backup's latest, if all its records were added. It reports
// whether they were.
func (w *Writer) Reach(point *RecoveryPoint) bool {
	reached := AtMost(point.High, w.Last())
	if reached {
		w.setPoint(point)
	}
	return reached
}

// AddKinds adds names of kinds to the manifest.
func (w *Writer) AddKinds(names []string) {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(w.Kinds, names))))
	if !slices.Equal(all, w.Kinds) {
		w.Kinds = all
		w.newManifest = true
	}
}

// setDeclarations puts the declarations of the log's services into the manifest, unless there are none.
func (w *Writer) setDeclarations(document []byte) {
	if len(document) > 0 && !slices.Equal(document, w.Declarations) {
		w.Declarations = document
		w.newManifest = true
	}
}

// setPacks switches packs on, if on is set.
func (w *Writer) setPacks(on bool) {
	if on && !w.Packs {
		w.Packs = true
		w.newManifest = true
	}
}

// setRetention puts the log's limits into the manifest. r may be nil.
func (w *Writer) setRetention(r *metadata.Retention) {
	if !reflect.DeepEqual(r, w.Retention) {
		w.Retention = r
		w.newManifest = true
	}
}

// setLocksMax puts the log's limit of locks into the manifest.
func (w *Writer) setLocksMax(limit int) {
	if limit == record.LocksDefault {
		limit = 0
	}
	if limit != w.LocksMax {
		w.LocksMax = limit
		w.newManifest = true
	}
}

// Flush stores what was added as one object, if there is anything, and then the head. The error can be
// [ErrOvertaken].
func (w *Writer) Flush(ctx context.Context) error {
	s := w.seal()
	if err := w.writeObject(ctx, s); err != nil {
		return err
	}
	return w.writeHead(ctx, s)
}

// sealed is what one flush stores.
type sealed struct {
	State
	records  []byte     // the start of the object; nil if only the head is new
	withAll  bool       // the object must have the state
	newPoint bool       // no object has the recovery point yet
	beat     *Heartbeat // for the head; may be nil
}

// seal ends the next object. While it is stored, another goroutine may add to the one after it.
func (w *Writer) seal() sealed {
	s := sealed{State: w.clone(), withAll: w.newManifest, newPoint: w.Point != w.sealedPoint}
	if len(w.buf) > prefixSize || w.newManifest {
		s.records, w.buf, w.spare, w.newManifest = w.buf, begin(w.spare), nil, false
		w.sealedPoint = w.Point
	}
	return s
}

// writeObject stores the object that seal has returned, if there is one. It must have returned before the
// next seal.
func (w *Writer) writeObject(ctx context.Context, s sealed) error {
	if s.records == nil {
		return nil
	}
	x := index{Number: w.objects, Previous: w.sum, Complete: s.Complete()}
	if s.withAll || x.Number%stateEvery == 0 {
		x.State = &s.State
	}
	if s.newPoint || x.State != nil {
		x.Point = s.storedPoint()
	}
	data, sum := finish(s.records, x, &s.Manifest)
	if err := w.store.Create(ctx, objectName(x.Number), data); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w in %s", ErrOvertaken, w.store)
	} else if err != nil {
		return fmt.Errorf("write %s in %s: %w", objectName(x.Number), w.store, err)
	}
	if err := w.checkNameWasNew(ctx); err != nil {
		return err
	}
	w.objects, w.sum, w.spare = w.objects+1, sum, data
	return nil
}

// checkNameWasNew returns [ErrOvertaken] if the object that was just created may have existed before,
// and was deleted. Only objects below a checkpoint are deleted, and checkpoints never are. So that
// checkpoint was there before the creation, and this call finds it.
func (w *Writer) checkNameWasNew(ctx context.Context) error {
	for {
		switch c, err := getCheckpoint(ctx, w.store, w.checkpoints); {
		case isMissing(err):
			return nil
		case asDamage(err) != nil || err == nil && c.objects > w.objects:
			return fmt.Errorf("%w in %s", ErrOvertaken, w.store)
		case err != nil:
			return err
		}
		w.checkpoints++
	}
}

// stored returns the end of the chain, after writeObject.
func (w *Writer) stored(s sealed) *position {
	return &position{s.State, w.objects, w.sum, w.checkpoints}
}

// writeHead stores the head, after writeObject.
func (w *Writer) writeHead(ctx context.Context, s sealed) error {
	x := w.stored(s).index()
	x.Heartbeat = s.beat
	data, _ := finish(begin(nil), x, &s.Manifest)
	return replace(ctx, w.store, headName, data)
}
