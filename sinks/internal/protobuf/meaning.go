package protobuf

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Meaning says how descriptors read the fields that rules use. It is stored with the tables, so its texts
// must never change. An added field or enum value only adds entries:
//
//	"d.state"                  "field 2, enum"
//	"value 1 of d.state"       "PAID"
//	"value PAID of d.state"    "1"
type Meaning map[string]string

// Conflict describes an entry that the two have in different ways, or returns "".
func (now Meaning) Conflict(stored Meaning) string {
	for _, key := range slices.Sorted(maps.Keys(now)) {
		if was, has := stored[key]; has && was != now[key] {
			return fmt.Sprintf("%s was %q, and is now %q", key, was, now[key])
		}
	}
	return ""
}

// Meaning returns the meaning of the fields that are read. It leaves out the messages inside an Any.
func (m *Message) Meaning(reads Reads) Meaning {
	all := Meaning{"message": "described"} // even without fields, it differs from none
	all.add("d", part{m.descriptor, &m.fields, reads}, map[protoreflect.FullName]bool{})
	return all
}

// add adds the fields of a message. whole has the messages that were added with all their fields.
func (now Meaning) add(path string, p part, whole map[protoreflect.FullName]bool) {
	if p.record == nil {
		if whole[p.FullName()] {
			return
		}
		whole[p.FullName()] = true
	}

	var implicit []string
	for i := range p.Fields().Len() {
		f := p.Fields().Get(i)
		if !p.isRead(f) {
			continue
		}
		name := path + "." + string(f.Name())
		now.addField(name, f)
		now[fmt.Sprintf("field %d of %s", f.Number(), path)] = string(f.Name())
		if !f.HasPresence() {
			implicit = append(implicit, string(f.Name()))
		}
		if f.Message() != nil {
			now.add(name, p.inner(f), whole)
		}
	}
	if p.record == nil { // JSON has such a field even for the events from before it was added
		slices.Sort(implicit)
		now["what is always in the JSON of "+path] = fmt.Sprint(implicit)
	}
}

func (now Meaning) addField(name string, f protoreflect.FieldDescriptor) {
	now[name] = fmt.Sprintf("field %d, %s", f.Number(), f.Kind())
	switch {
	case f.Cardinality() == protoreflect.Repeated:
		now[name] += ", repeated"
	case f.HasDefault():
		now[name] += ", default " + defaultOf(f)
	case f.HasPresence():
		now[name] += ", optional"
	}

	if f.Enum() == nil {
		return
	}
	values := f.Enum().Values()
	for i := range values.Len() {
		v := values.Get(i)
		now[fmt.Sprintf("value %d of %s", v.Number(), name)] = string(values.ByNumber(v.Number()).Name()) // the first of its aliases
		now[fmt.Sprintf("value %s of %s", v.Name(), name)] = fmt.Sprint(v.Number())
	}
}
