package propose

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/sinks/internal/expr"
)

// codesMax is the largest number of different texts of a category.
const codesMax = 40

// shape is what the sample shows about the values of a field, or about the elements of a list.
type shape struct {
	name  string // of the field
	words string // of the name
	seen  int    // number of values that are not null
	nulls int
	kinds map[schema.Kind]bool

	digits                 // of numbers, and of texts that are numbers
	prose  bool            // a text is not a number
	padded bool            // a text is a number with leading zeros
	blanks int             // number of empty texts
	typed  bool            // the source writes numbers as numbers, so a text is probably meant as one
	texts  map[string]bool // at most codesMax+1 of them
	noKey  bool            // a text can't be in a primary key
	record *record         // of objects
	elem   *shape          // of arrays

	// What the proposed table needs.
	fixed  *schema.Type // the type, if it must be the same as in other kinds
	isSide bool         // a rule compares the texts with one of the opposites
}

// record is what the sample shows about objects.
type record struct {
	seen    int
	fields  []*shape
	byName  map[string]*shape
	widest  int  // highest number of fields in one object
	partial bool // it has fields that were left out
	inner   bool // it is a field of another record
}

func newShape(name string) *shape {
	return &shape{name: name, words: words(name), kinds: map[schema.Kind]bool{}, texts: map[string]bool{}}
}

// inference adds values to shapes.
type inference struct {
	room int // number of fields that may still be added
}

// infer returns the shape of the data of events, with a limited number of fields.
func infer(events []event, fields int) *shape {
	in, s := &inference{room: fields}, newShape("")
	for _, e := range events {
		in.add(s, e.data)
	}
	return s
}

func (in *inference) add(s *shape, v *value) {
	switch v.form {
	case null:
		s.nulls++
		return
	case boolean:
		s.kinds[schema.Bool] = true
	case number:
		s.kinds[s.addNumber(v.text)] = true
	case text:
		if kind := s.addText(v.text); v.text != "" {
			s.kinds[kind] = true
		}
	case opaque:
		s.kinds[schema.JSON] = true
	case array:
		if s.kinds[schema.List] = true; s.elem == nil {
			s.elem = newShape(s.name)
		}
		for _, item := range v.items {
			in.add(s.elem, item)
		}
	case object:
		if s.kinds[schema.Record] = true; s.record == nil {
			s.record = &record{byName: map[string]*shape{}, inner: s.name != ""}
		}
		in.addObject(s.record, v)
	}
	s.seen++
}

func (in *inference) addObject(r *record, v *value) {
	r.seen, r.widest = r.seen+1, max(r.widest, len(v.names))
	for _, name := range v.names { // before those of inner records, which matter less
		switch {
		case r.byName[name] != nil:
		case in.room == 0 || !nameLike.MatchString(name) || dataLike.MatchString(name) || r.inner && personLike.MatchString(name) && !known(words(name)):
			r.partial = true
		default:
			in.room--
			r.byName[name] = newShape(name)
			r.fields = append(r.fields, r.byName[name])
		}
	}
	// In a change of a row, both states have the same fields, even if the sample has only inserts.
	if before, after := r.byName["before"], r.byName["after"]; before != nil && after != nil && before.record == nil && after.record == nil &&
		(isObject(v.at("before")) || isObject(v.at("after"))) {
		before.record = &record{byName: map[string]*shape{}}
		after.record = before.record
		before.kinds[schema.Record], after.kinds[schema.Record] = true, true
	}
	for i, name := range v.names {
		if f := r.byName[name]; f != nil {
			in.add(f, v.items[i])
		}
	}
}

func isObject(v *value) bool { return v != nil && v.form == object }

// isChange reports whether a record has the states of a row before and after a change.
func (r *record) isChange() bool {
	before, after := r.byName["before"], r.byName["after"]
	return before != nil && after != nil && before.record == after.record && before.kind() == schema.Record && after.kind() == schema.Record
}

// optional reports whether a field may be null or missing. Each state of a change can, even if the
// sample has no insert or no delete.
func (r *record) optional(f *shape) bool {
	return f.seen < r.seen || f.blankIsNull() || (f.name == "before" || f.name == "after") && r.isChange()
}

// isMap reports whether the names of a record are data: they change from object to object, and all
// values are alike.
func (r *record) isMap() bool {
	return len(r.fields) > 2*r.widest && !slices.ContainsFunc(r.fields, func(f *shape) bool { return !maps.Equal(f.kinds, r.fields[0].kinds) })
}

// digits are the most digits that numbers had before and after the point.
type digits struct{ whole, scale int }

func (d digits) with(other digits) digits {
	return digits{max(d.whole, other.whole), max(d.scale, other.scale)}
}

// decimal returns a type for numbers with these digits, with room for cents and for larger numbers.
func (d digits) decimal() schema.Type {
	t := schema.Type{Kind: schema.Decimal, Digits: 18, Scale: max(d.scale, 2)}
	if d.whole+t.Scale > 14 {
		t.Digits = decimalDigitsMax
	}
	return t
}

var numeral = regexp.MustCompile(`^-?(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d{1,2}))?$`)

// addNumber returns the type of a number. Decimal stands for all that are not integers of 64 bits.
func (s *shape) addNumber(literal string) schema.Kind {
	if _, err := strconv.ParseInt(literal, 10, 64); err == nil {
		s.whole = max(s.whole, len(strings.TrimPrefix(literal, "-")))
		return schema.Int64
	}
	m := numeral.FindStringSubmatch(literal)
	if m == nil {
		s.digits = s.with(digits{whole: decimalDigitsMax + 1})
		return schema.Decimal
	}
	exponent, _ := strconv.Atoi(m[3]) // 0 if there is none
	s.digits = s.with(digits{len(m[1]) + exponent, len(m[2]) - exponent})
	return schema.Decimal
}

var (
	uuids   = regexp.MustCompile(`^[0-9a-fA-F]{8}-([0-9a-fA-F]{4}-){3}[0-9a-fA-F]{12}$`)
	amounts = regexp.MustCompile(`^-?\d{1,18}(\.\d{1,20})?$`)
	zeros   = regexp.MustCompile(`^-?0\d`)
)

// keyBytesMax is the size of the longest text that is proposed for a key.
const keyBytesMax = 100

// addText returns the type of a text.
func (s *shape) addText(text string) schema.Kind {
	s.noKey = s.noKey || len(text) > keyBytesMax || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' })
	if len(s.texts) <= codesMax {
		s.texts[text] = true
	}
	if text == "" {
		s.blanks++
		return schema.Text
	}
	if amounts.MatchString(text) {
		s.padded = s.padded || zeros.MatchString(text)
		s.addNumber(text)
		return schema.Text
	}
	s.prose = true
	switch {
	case isTime(text) && len(text) == len(time.DateOnly):
		return schema.Date
	case isTime(text):
		return schema.Timestamp
	case uuids.MatchString(text):
		return schema.UUID
	}
	return schema.Text
}

// isTime reports whether a text is a date or a time that every database can store.
func isTime(text string) bool {
	if len(text) < len(time.DateOnly) || text[4] != '-' {
		return false
	}
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		t, err = expr.ParseTime(text)
	}
	return err == nil && t.Year() > 1000 && t.Year() < 9999
}

// only reports whether the values had no other types than these.
func (s *shape) only(kinds ...schema.Kind) bool {
	for k := range s.kinds {
		if !slices.Contains(kinds, k) {
			return false
		}
	}
	return true
}

// kind returns the type that fits all values.
func (s *shape) kind() schema.Kind {
	if s.fixed != nil {
		return s.fixed.Kind
	}
	kind := s.filledKind()
	switch {
	case s.blanks == 0 || kind == schema.Text || readsBlankAsNull(kind):
		return kind
	case kind == schema.UUID:
		return schema.Text
	}
	return schema.JSON
}

func readsBlankAsNull(kind schema.Kind) bool {
	return schema.Type{Kind: kind}.Number() || kind == schema.Date || kind == schema.Timestamp
}

// blankIsNull reports whether the field had an empty text, which its type takes for null.
func (s *shape) blankIsNull() bool { return s.blanks > 0 && readsBlankAsNull(s.kind()) }

// hasNumerals reports whether the values are numbers, and some are written as texts, as in CSV.
func (s *shape) hasNumerals() bool {
	return s.kinds[schema.Text] && !s.prose && s.only(schema.Int64, schema.Decimal, schema.Text)
}

// isLabel reports whether texts with digits must stay texts.
func (s *shape) isLabel() bool {
	return s.padded || s.typed || labels.MatchString(s.words) || categories.MatchString(s.words) || sides.MatchString(s.words) || rank(things, s.words) >= 0
}

// doubt returns what a user should know about the type of a field, or "".
func (s *shape) doubt() string {
	switch {
	case !s.hasNumerals():
		return ""
	case s.kind() == schema.Text:
		return "it has only numbers so far, but as text 9 comes after 120"
	}
	return "the data has these numbers as strings"
}

// filledKind returns the type that fits all values except empty texts.
func (s *shape) filledKind() schema.Kind {
	switch {
	case len(s.kinds) == 0:
		return schema.Text
	case s.only(schema.Int64):
		return schema.Int64
	case s.only(schema.Int64, schema.Decimal):
		return s.numberKind()
	case s.hasNumerals() && s.scale > 0 && (money.MatchString(s.words) || !s.isLabel()):
		return s.numberKind()
	case s.hasNumerals() && !s.isLabel() && !s.kinds[schema.Decimal]:
		return schema.Int64
	case s.only(schema.Record):
		if len(s.record.fields) > 0 && !s.record.isMap() && !strings.Contains(s.name, ".") { // types are named by their paths
			return schema.Record
		}
	case len(s.kinds) == 1:
		return slices.Collect(maps.Keys(s.kinds))[0]
	case s.only(schema.Text, schema.Date, schema.Timestamp, schema.UUID):
		return schema.Text
	}
	return schema.JSON
}

const decimalDigitsMax = 38

// numberKind returns the type for numbers that are not all integers. Money is a decimal. So are
// numbers with cents, whatever their name is.
func (s *shape) numberKind() schema.Kind {
	exact := s.scale == 0 || s.scale == 2 || money.MatchString(s.words) || rank(measures[:2], s.words) >= 0
	if exact && s.whole+max(s.scale, 2) <= decimalDigitsMax {
		return schema.Decimal
	}
	return schema.Float64
}

// scalarType returns the type of a shape that is neither a record nor a list.
func (s *shape) scalarType() schema.Type {
	switch {
	case s.fixed != nil:
		return *s.fixed
	case s.kind() == schema.Decimal:
		return s.decimal()
	}
	return schema.Type{Kind: s.kind()}
}

// isListOfRecords reports whether the values are lists that have only records.
func (s *shape) isListOfRecords() bool {
	return s.kind() == schema.List && s.elem.kind() == schema.Record && s.elem.nulls == 0
}

// codes returns the texts of a field if they can't be about people, sorted. How often a text comes
// does not show that, because one customer can make many transactions. The field's name must say that
// it is a category, and its texts must look like codes. Or they are words such as CR and DR.
func (s *shape) codes() []string {
	if len(s.texts) == 0 || len(s.texts) > codesMax || s.kind() != schema.Text {
		return nil
	}
	all := slices.Sorted(maps.Keys(s.texts))
	if _, is := plusOf(all); is || categories.MatchString(s.words) && !slices.ContainsFunc(all, func(text string) bool { return !codes.MatchString(text) }) {
		return all
	}
	return nil
}

// plusOf returns the text that means plus, if there are just two texts and they are opposites.
func plusOf(texts []string) (string, bool) {
	for _, pair := range opposites {
		for i := range texts {
			if len(texts) == 2 && strings.EqualFold(texts[i], pair[0]) && strings.EqualFold(texts[1-i], pair[1]) {
				return texts[i], true
			}
		}
	}
	return "", false
}

// canBeKey reports whether the values can be in a primary key.
func (s *shape) canBeKey() bool {
	k := s.kind()
	return s.seen > 0 && !s.blankIsNull() && (k == schema.Int64 || k == schema.UUID || k == schema.Text && !s.noKey)
}

// canBeSummed reports whether the values are numbers whose sum is exact and does not overflow.
func (s *shape) canBeSummed() bool {
	k := s.kind()
	return (k == schema.Int64 || k == schema.Decimal) && s.whole+s.scale <= 14
}
