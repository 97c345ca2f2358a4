package translate

import (
	"maps"
	"slices"
	"strings"
)

// row is a line of the [table].
//
// A signature has the kinds of the arguments, and that of the result. A class stands for the same kind throughout.
// The last argument may be optional (?) or repeated (...). Some arguments must be constants: see [value.is].
//
// A template is a new name for the function, or an expression with these variables:
//
//	$1, $2, $*  an argument, or all of them
//	$f          the name of the call
//	$p, $s      the precision of a cast, and the scale of the result
//	$g          the pattern of LIKE, for GLOB
//	$m, $d, $u  the [fields] of an argument
//	$D          the microseconds of a day
type row struct {
	names, signature string
	traits           traits
	mysql, sqlite    string
}

// traits say what a call does with its arguments, and when its row applies.
type traits int

const (
	equates  traits = 1 << iota // it needs their equality
	orders                      // it needs their order
	searches                    // it compares parts of strings
	folds                       // it changes the case of letters
	chooses                     // it computes no new digits or letters
	smooth                      // a small error in an argument stays small
	noisy                       // with floats, it adds such an error
	divides                     // the result has any number of digits
	rounds                      // the result has as many digits after the point as the second argument says, or none
	micro                       // the result has up to 6 digits after the point
	total                       // the result is never null
	partial                     // the result may be null although no argument is
	aggregate
	window
	calculates // the result is an interval with [fields]

	ifNotNull    // no argument can be null
	ifFloat      // SQLite has a float for an argument
	ifFixed      // the arguments have the same number of digits after the point in all rows
	ifShort      // there are no digits to round away
	ifNoDecimal  // PostgreSQL computes it with floats
	ifInterval   // an argument is an interval, and not only a literal
	ifCalculated // the first argument has [fields]
)

func (t traits) has(some traits) bool { return t&some != 0 }

// rule is a row for one name and one kind of each class.
type rule struct {
	row
	name     string
	params   []kind
	repeated bool
	result   kind
}

func (r rule) param(i int) kind { return r.params[min(i, len(r.params)-1)] }

// expand returns the rules by name.
func expand(rows []row) map[string][]rule {
	all := map[string][]rule{}
	for _, r := range rows {
		for name := range strings.FieldsSeq(r.names) {
			for _, signature := range instances(strings.ReplaceAll(r.signature, "CAST", strings.TrimPrefix(name, "::"))) {
				params, result, _ := strings.Cut(signature, "> ")
				one := rule{row: r, name: name, result: kind(result), repeated: strings.Contains(params, "...")}
				for param := range strings.FieldsSeq(params) {
					if strings.HasSuffix(param, "?") {
						all[name] = append(all[name], one)
					}
					one.params = append(one.params, kind(strings.TrimRight(param, ".?")))
				}
				all[name] = append(all[name], one)
			}
		}
	}
	return all
}

// instances returns a signature for each kind of its classes.
func instances(signature string) (all []string) {
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		if strings.Contains(signature, class) {
			for k := range strings.FieldsSeq(classes[class]) {
				all = append(all, instances(strings.ReplaceAll(signature, class, k))...)
			}
			return all
		}
	}
	return []string{signature}
}

// holds reports whether some arguments meet the conditions of a rule.
func (r rule) holds(args []value) bool {
	all := merged(args)
	switch {
	case r.traits.has(ifNotNull):
		return !all.null
	case r.traits.has(ifFloat):
		return slices.ContainsFunc(args, isFloat)
	case r.traits.has(ifFixed):
		return !all.ragged
	case r.traits.has(ifShort):
		return args[0].scale <= digitsOf(args)
	case r.traits.has(ifNoDecimal):
		return !hasKind(args, numeric) || hasKind(args, float)
	case r.traits.has(ifInterval):
		return hasKind(args, interval)
	case r.traits.has(ifCalculated):
		return args[0].fields != nil
	}
	return true
}
