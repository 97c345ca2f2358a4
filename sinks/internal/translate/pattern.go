package translate

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

var (
	likePart   = regexp.MustCompile(`(?s)\\?.`)
	formatPart = regexp.MustCompile(`(?i:yyyy|mm|ddd?|hh24|mi|ssss?s?|ss)|Mon|.`)
	separator  = regexp.MustCompile(`^[-/.,: ]$`)
	isoPeriod  = regexp.MustCompile(`(?i)^yyyy(?:-mm(?:-dd)?)?$`)

	// formats has the parts of a format of to_char, for MySQL and SQLite.
	formats = map[string][2]string{
		"yyyy": {"%Y", "%Y"}, "mm": {"%m", "%m"}, "dd": {"%d", "%d"}, "hh24": {"%H", "%H"}, "mi": {"%i", "%M"}, "ss": {"%s", "%S"}, "mon": {"@", "@"},
	}
)

// glob turns a pattern of LIKE into one of GLOB. Letters up to foldMax match in either case.
func glob(pattern string, foldMax rune) string {
	return likePart.ReplaceAllStringFunc(pattern, func(part string) string {
		runes := []rune(part)
		r := runes[len(runes)-1]
		all := []rune{r}
		for _, other := range []rune{unicode.ToLower(r), unicode.ToUpper(r), unicode.SimpleFold(r), unicode.SimpleFold(unicode.SimpleFold(r)), 'İ'} {
			if max(r, other) <= foldMax && unicode.ToLower(other) == unicode.ToLower(r) {
				all = xslices.AppendNew(all, other)
			}
		}
		switch {
		case part == "%":
			return "*"
		case part == "_":
			return "?"
		case len(all) > 1, oneOf(r, '*', '?', '['):
			return "[" + string(all) + "]"
		}
		return string(r)
	})
}

// timeFormat returns the template for to_char with a format.
func timeFormat(format string, mysql bool) (template string, known bool) {
	target := 1
	template = "strftime('$F', substr($1, 1, 19))"
	month := "substr($1, 6, 2)"
	if mysql {
		target = 0
		template = "date_format($1, '$F')"
		month = "month($1)"
	}
	known = format != ""
	format = formatPart.ReplaceAllStringFunc(format, func(part string) string {
		if both, found := formats[strings.ToLower(part)]; found {
			return both[target]
		}
		known = known && separator.MatchString(part)
		return part
	})
	if strings.Contains(format, "@") {
		template = "replace(" + template + ", '@', substr('JanFebMarAprMayJunJulAugSepOctNovDec', " + month + " * 3 - 2, 3))"
	}
	return strings.Replace(template, "$F", format, 1), known
}
