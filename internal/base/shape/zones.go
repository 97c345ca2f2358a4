package shape

import (
	"bytes"
	"reflect"
	"time"

	"github.com/waltz-log/waltz/internal/base/jsontype"
)

// Zones finds the times in values of one type that are in time.Local, and gives them a zone that is
// the same on every host. It is nil for a type without times. Its methods don't change their
// argument.
type Zones struct {
	isTime    bool
	opaque    bool // a method or another codec decodes the value, so a time may not come from RFC 3339
	fields    map[int]*Zones
	key, elem *Zones
}

// ZonesOf returns the Zones of a type.
func ZonesOf(t reflect.Type, asJSON bool) *Zones {
	z := zonesOf(t, map[reflect.Type]*Zones{})
	if z != nil && !asJSON {
		z.opaque = true
	}
	return z
}

func isTime(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.ConvertibleTo(reflect.TypeFor[time.Time]())
}

func zonesOf(t reflect.Type, known map[reflect.Type]*Zones) *Zones {
	if z, has := known[t]; has {
		return z
	}
	z := &Zones{isTime: isTime(t), opaque: t != reflect.TypeFor[time.Time]() && jsontype.DecodesItself(t), fields: map[int]*Zones{}}
	known[t] = z
	switch kind := t.Kind(); {
	case z.isTime:
	case kind == reflect.Map:
		z.key = zonesOf(t.Key(), known)
		z.elem = zonesOf(t.Elem(), known)
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array:
		z.elem = zonesOf(t.Elem(), known)
	case kind == reflect.Struct:
		for f := range t.Fields() {
			// A hidden pointer may lead to a parent, or to data that other goroutines change.
			hidden := !f.IsExported() && !f.Anonymous || leftOut(f)
			if hidden && f.Type.Kind() != reflect.Struct && !isTime(pointee(f.Type)) {
				continue
			}
			if below := zonesOf(f.Type, known); below != nil {
				z.fields[f.Index[0]] = below
			}
		}
	}
	if !z.isTime && z.key == nil && z.elem == nil && len(z.fields) == 0 {
		known[t] = nil
	}
	return known[t]
}

// Decoded returns a value that was decoded from data. A time gets the offset that data has, or UTC
// if it has none. The standard library instead chooses time.Local if the offset happens to match.
func (z *Zones) Decoded(v reflect.Value, data []byte) reflect.Value {
	r := rezoner{zone: func(at time.Time, in *opaqueValue) *time.Location {
		if in != nil && (!hasOffset(data, at) || in.dropsOffset(at)) {
			return time.UTC
		}
		return FixedZone(at)
	}}
	v, _ = r.value(z, v, nil)
	return v
}

// FixedZone returns a zone that always has the offset of a time.
func FixedZone(at time.Time) *time.Location {
	_, offset := at.Zone()
	return time.FixedZone("", offset)
}

// hasOffset reports whether data has a time with its offset, as text or as encoding/gob writes it.
func hasOffset(data []byte, at time.Time) bool {
	has := func(layout string) bool { return bytes.Contains(data, []byte(at.Format(layout))) }
	if has("15:04") && (has("-07:00") || has("-0700")) {
		return true
	}
	binary, err := at.MarshalBinary()
	return err == nil && bytes.Contains(data, binary)
}

// InUTC returns a value whose local times, such as those of time.Unix, are in UTC.
func (z *Zones) InUTC(v reflect.Value) reflect.Value {
	v, _ = z.Replace(v, func(time.Time) *time.Location { return time.UTC })
	return v
}

// Replace returns a value whose local times are in other zones. It returns false if there are none.
func (z *Zones) Replace(v reflect.Value, zone func(time.Time) *time.Location) (_ reflect.Value, changed bool) {
	r := rezoner{zone: func(at time.Time, _ *opaqueValue) *time.Location { return zone(at) }}
	return r.value(z, v, nil)
}

// opaqueValue is the innermost value around a time that encoding/json has not decoded itself.
type opaqueValue struct {
	value reflect.Value
	json  []byte // nil until it is needed
}

// dropsOffset reports whether the value's own JSON lacks the offset of one of its times. Another
// field of the transaction may have the same moment with an offset.
func (o *opaqueValue) dropsOffset(at time.Time) bool {
	if !jsontype.EncodesItself(o.value.Type()) {
		return false
	}
	if o.json == nil {
		o.json, _ = encoded(copyOf(o.value).Addr()) // nil if it fails
	}
	return o.json != nil && !hasOffset(o.json, at)
}

type rezoner struct {
	zone func(at time.Time, in *opaqueValue) *time.Location
	open map[uintptr]bool // the pointers above the current value
}

// value returns an addressable copy of v if a time has changed, and otherwise v.
func (r *rezoner) value(z *Zones, v reflect.Value, in *opaqueValue) (_ reflect.Value, changed bool) {
	if z == nil {
		return v, false
	}
	if z.opaque {
		in = &opaqueValue{value: v}
	}
	switch v.Kind() {
	case reflect.Struct:
		if z.isTime {
			return r.time(v, in)
		}
		return r.fields(z, v, in)
	case reflect.Pointer:
		return r.pointer(z, v, in)
	case reflect.Map:
		return r.entries(z, v, in)
	}
	for i := range v.Len() {
		if element, moved := r.value(z.elem, v.Index(i), in); moved {
			if !changed {
				v = copyOf(cloneOf(v))
			}
			v.Index(i).Set(element)
			changed = true
		}
	}
	return v, changed
}

func (r *rezoner) time(v reflect.Value, in *opaqueValue) (_ reflect.Value, changed bool) {
	at, is := reflect.TypeAssert[time.Time](v)
	if !is {
		at, _ = reflect.TypeAssert[time.Time](v.Convert(reflect.TypeFor[time.Time]()))
	}
	if at.Location() != time.Local {
		return v, false
	}
	return copyOf(reflect.ValueOf(at.In(r.zone(at, in))).Convert(v.Type())), true
}

func (r *rezoner) fields(z *Zones, v reflect.Value, in *opaqueValue) (_ reflect.Value, changed bool) {
	if !v.CanAddr() {
		v = copyOf(v)
	}
	for i, below := range z.fields {
		if field, moved := r.value(below, fieldOf(v, i), in); moved {
			if !changed {
				v = copyOf(v)
			}
			fieldOf(v, i).Set(field)
			changed = true
		}
	}
	return v, changed
}

func (r *rezoner) pointer(z *Zones, v reflect.Value, in *opaqueValue) (_ reflect.Value, changed bool) {
	if v.IsNil() || z.elem == nil || r.open[v.Pointer()] && !z.elem.isTime {
		return v, false
	}
	if !z.elem.isTime {
		if r.open == nil {
			r.open = map[uintptr]bool{}
		}
		r.open[v.Pointer()] = true
		defer delete(r.open, v.Pointer())
	}
	target, changed := r.value(z.elem, v.Elem(), in)
	if !changed {
		return v, false
	}
	return copyOf(target.Addr().Convert(v.Type())), true
}

func (r *rezoner) entries(z *Zones, v reflect.Value, in *opaqueValue) (_ reflect.Value, changed bool) {
	result := v
	for key, entry := range v.Seq2() {
		newKey, keyMoved := r.value(z.key, key, in)
		newEntry, entryMoved := r.value(z.elem, entry, in)
		if !keyMoved && !entryMoved {
			continue
		}
		if !changed {
			result = copyOf(cloneOf(v))
		}
		result.SetMapIndex(key, reflect.Value{})
		result.SetMapIndex(newKey, newEntry)
		changed = true
	}
	return result, changed
}
