// Package envelope remembers which values of a Go type are known to fit the tables. For each field, it has
// the longest text, the kinds of characters, the range of numbers and of times, and whether it may be nil.
// A value within these limits very probably fits, too. That is a guess: the package knows no SQL.
package envelope

import (
	"encoding"
	"math"
	"reflect"
	"sync"
	"time"
)

// Envelope has the limits of all fields of a type. Its methods may be called concurrently.
type Envelope struct {
	ordinary limits
	picky    bool

	mu   sync.RWMutex
	root field
}

// Ordinary says what fits every column of a database, so that it need not be tried.
type Ordinary struct {
	TextMax   int    // in characters
	NumberMax uint64 // without its sign
	Unsigned  bool   // a column takes no negative numbers
	Unicode   bool   // all columns take all characters
	Picky     bool   // a column takes only texts of some form, such as a UUID or a label of an enum
}

// New returns an envelope of ordinary values.
func New(o Ordinary) *Envelope {
	l := limits{runes: o.TextMax, bytes: o.TextMax, positive: o.NumberMax, negative: o.NumberMax}
	if o.Unsigned {
		l.negative = 0
	}
	if o.Unicode {
		l.traits |= latin1 | windows1252 | basicPlane | otherPlanes
	}
	return &Envelope{ordinary: l, picky: o.Picky, root: field{limits: l}}
}

// field is a part of a value. A field without parts has only ordinary ones.
type field struct {
	limits
	parts []*field // fields of a struct; or the elements of a list; or the values and the keys of a map
}

// Holds reports whether a value is within the envelope.
func (e *Envelope) Holds(value any) bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return walker{Envelope: e}.walk(reflect.ValueOf(value), &e.root)
}

// Widen records that a value has fitted.
func (e *Envelope) Widen(value any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	walker{Envelope: e, widen: true}.walk(reflect.ValueOf(value), &e.root)
}

// depthMax limits the memory for nested values. What is deeper shares its limits.
const depthMax = 8

// cycleDepth ends the walk of a value that contains itself.
const cycleDepth = 24

type walker struct {
	*Envelope
	widen bool
	depth int
}

// walk reports whether v is within f, which is nil if it is ordinary. While it widens, that is always true.
func (w walker) walk(v reflect.Value, f *field) bool {
	l := &w.ordinary
	if f != nil {
		l = &f.limits
	}
	switch kind := v.Kind(); {
	case kind == reflect.String:
		return l.text(v.String(), w.picky, w.widen)
	case v.CanInt() && v.Int() < 0:
		return l.belowZero(uint64(-(v.Int()+1))+1, w.widen)
	case v.CanInt():
		return number(&l.positive, uint64(v.Int()), uint64(v.Int()), w.widen)
	case v.CanUint():
		return number(&l.positive, v.Uint(), v.Uint(), w.widen)
	case v.CanFloat():
		return l.float(v.Float(), w.widen)
	case kind == reflect.Struct:
		return w.structure(v, f, l)
	case kind == reflect.Array:
		return v.Type().Elem().Kind() == reflect.Uint8 || w.list(v, f)
	case kind != reflect.Pointer && kind != reflect.Interface && kind != reflect.Slice && kind != reflect.Map:
		return true
	case v.IsNil():
		return l.has(null, w.widen)
	case kind == reflect.Map:
		for each := v.MapRange(); each.Next(); {
			if !w.part(each.Value(), f, 0) || !w.part(each.Key(), f, 1) {
				return false
			}
		}
		return true
	case kind != reflect.Slice:
		return w.walk(v.Elem(), f)
	case v.Type().Elem().Kind() == reflect.Uint8:
		return l.text(string(v.Bytes()), w.picky, w.widen)
	}
	return w.list(v, f)
}

func (w walker) list(v reflect.Value, f *field) bool {
	for i := range v.Len() {
		if !w.part(v.Index(i), f, 0) {
			return false
		}
	}
	return true
}

func (w walker) structure(v reflect.Value, f *field, l *limits) bool {
	if v.Type() == reflect.TypeFor[time.Time]() && v.CanInterface() {
		t, _ := reflect.TypeAssert[time.Time](v)
		return l.has(era(t), w.widen)
	}
	opaque := true
	for i := range v.NumField() {
		if part := v.Field(i); part.CanInterface() || part.Kind() == reflect.Struct && v.Type().Field(i).Anonymous {
			if opaque = false; !w.part(part, f, i) {
				return false
			}
		}
	}
	if opaque && v.CanInterface() { // such as a big number
		copied := reflect.New(v.Type())
		copied.Elem().Set(v)
		if m, is := reflect.TypeAssert[encoding.TextMarshaler](copied); is {
			text, _ := m.MarshalText() // it was encoded before
			return l.text(string(text), true, w.widen)
		}
	}
	return true
}

func (w walker) part(v reflect.Value, f *field, n int) bool {
	if w.depth++; w.depth > cycleDepth {
		return true
	}
	if w.depth > depthMax {
		return w.walk(v, f)
	}
	for w.widen && len(f.parts) <= n {
		f.parts = append(f.parts, &field{limits: w.ordinary})
	}
	if f == nil || len(f.parts) <= n {
		return w.walk(v, nil)
	}
	return w.walk(v, f.parts[n])
}

func (l *limits) float(x float64, widen bool) bool {
	limit, size := &l.positive, math.Abs(x)
	if x < 0 {
		limit = &l.negative
	}
	switch {
	case !(size < 1e19):
		return widen // it is tried each time
	case size != 0 && size < 1e-37:
		return l.has(tiny, widen)
	case x < 0 && size == math.Trunc(size):
		return l.belowZero(uint64(size), widen)
	case x < 0 && size >= 1:
		return number(limit, uint64(math.Ceil(size)), uint64(size)-1, widen)
	}
	return number(limit, uint64(math.Ceil(size)), uint64(size), widen) // a column may round it up
}
