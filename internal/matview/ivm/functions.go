package ivm

import (
	"slices"
	"strings"
	"unicode"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// functions has the built-in functions of all databases whose result depends only on their arguments, with
// its kind where that is always the same. Any other function may read the clock or a table, or be an aggregate.
var functions = kinds(map[kind]string{
	integer: `ascii bit_length cardinality char_length character_length crc32 datediff dayofmonth dayofweek dayofyear day hour
		instr array_length json_array_length jsonb_array_length json_length length locate microsecond minute month num_nonnulls
		num_nulls octet_length position quarter regexp_count regexp_instr strcmp strpos timestampdiff to_days to_seconds unicode
		week weekday weekofyear width_bucket year yearweek`,
	text: `btrim chr concat concat_ws date_format dayname encode format hex initcap lcase left lower lpad ltrim md5 monthname overlay
		printf quote regexp_replace regexp_substr repeat replace reverse right rpad rtrim sha1 sha2 split_part strftime substr
		substring substring_index time_format to_char to_hex translate trim ucase upper array_to_string`,
	moment: `date_bin date_trunc last_day make_date make_timestamp make_timestamptz to_date to_timestamp date`,
	float: `acos asin atan atan2 cbrt cos cot date_part degrees exp julianday ln log log10 log2 pi pow power radians sin sqrt
		tan`,
	unknown: `array_append array_cat array_remove coalesce decode elt greatest if ifnull iif json json_array json_extract json_object
		json_quote json_unquote json_value jsonb_build_array jsonb_build_object jsonb_extract_path jsonb_extract_path_text
		jsonb_path_query_first jsonb_strip_nulls least max min normalize nullif regexp_match regexp_split_to_array string_to_array
		to_jsonb unhex ` + shortResults,
})

// shortResults are the functions of unknown kind whose results fit into an index.
const shortResults = `abs adddate addtime age array_position ceil ceiling convert_tz date_add date_sub datetime div extract field
	find_in_set floor from_days from_unixtime gcd glob isfinite isnull json_contains json_type json_valid jsonb_path_exists
	jsonb_typeof justify_days justify_hours justify_interval lcm like make_interval make_time makedate mod overlaps regexp_like
	round scale sec_to_time sha256 sign starts_with str_to_date subdate subtime time time_to_sec timediff timestamp timestampadd
	timezone to_number trim_scale trunc truncate typeof unix_timestamp unixepoch`

var shortFunctions = strings.Fields(shortResults)

// resultOf returns what the lists of functions say about the result of one.
func (c *compiler) resultOf(e *expr) typ {
	if k, listed := functions[e.name]; listed {
		return typ{kind: k, null: true, short: slices.Contains(shortFunctions, e.name)}
	}
	if f, own := c.Functions[e.name]; own {
		k := nativeKinds[f.Result]
		return nativeType(schema.Type{Null: true, Native: &schema.NativeType{Base: f.Result, Loose: k != integer && k != boolean && f.Result != "text"}})
	}
	t, _ := c.immutable(e)
	return t
}

func kinds(lists map[kind]string) map[string]kind {
	all := map[string]kind{}
	for k, names := range lists {
		for name := range strings.FieldsSeq(names) {
			all[name] = k
		}
	}
	return all
}

var (
	// harmless functions never fail.
	harmless = strings.Fields("coalesce ifnull nullif least greatest if iif lower upper length char_length trim btrim concat left right")
	// strictFunctions are null if an argument is.
	strictFunctions = strings.Fields("abs date date_bin date_trunc floor length lower round substr substring upper")

	// aggregates don't depend on the order of rows.
	aggregates = strings.Fields(`avg bit_and bit_or bit_xor bool_and bool_or corr count covar_pop covar_samp every max min mode
		percentile_cont percentile_disc regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy
		std stddev stddev_pop stddev_samp sum total var_pop var_samp variance`)
	// lists are the aggregates that do.
	lists = strings.Fields("array_agg group_concat json_agg json_arrayagg json_object_agg json_objectagg jsonb_agg jsonb_object_agg string_agg")

	// ranks are window functions that give tied rows the same value. positions don't.
	ranks     = strings.Fields("cume_dist dense_rank percent_rank rank")
	positions = strings.Fields("lag lead ntile row_number")
	picks     = strings.Fields("first_value last_value nth_value")

	// timeArguments has the date functions of SQLite, with the positions of their times.
	timeArguments = map[string][]int{
		"date": {0}, "time": {0}, "datetime": {0}, "julianday": {0}, "unixepoch": {0}, "strftime": {1}, "timediff": {0, 1},
	}
)

// listing reports whether a function is an aggregate that may depend on the order of rows.
func (c *compiler) listing(name string) bool {
	return slices.Contains(lists, name) || c.Functions[name].Aggregate
}

// checkFunction refuses a function that can't be kept.
func (c *compiler) checkFunction(e *expr) {
	_, listed := functions[e.name]
	_, immutable := c.immutable(e)
	switch {
	case slices.Contains([]string{"clock_timestamp", "sysdate", "timeofday"}, e.name):
		refuse(e.place, "the result of %s changes while a statement runs: compare with now()", e.name)
	case e.name == "age" && len(e.args) == 1:
		refuse(e.place, "the result of age changes every day: compare the column with the present time, as in born < current_date - interval '18 years'")
	case c.Functions[e.name].Digest != "", slices.Contains(jsonBuilders, e.name) && (c.Dialect == sqldialect.PostgreSQL || c.Foreign):
	case !listed && !immutable && c.Remedy != nil:
		refuse(e.place, "%s is not known to depend only on its arguments: %s", e.name, c.Remedy(e.name))
	case !listed && !immutable:
		if c.Service {
			refuse(e.place, "%s is not known to depend only on its arguments: store the value in a column, or apply the function when you read the report", e.name)
		}
		refuse(e.place, "%s is not known to depend only on its arguments: compute the value in a rule, or use the function in "+sqltree.PlainView, e.name)
	}
}

// checkClock refuses a text such as 'now' that an expression may take as a time.
func (c *compiler) checkClock(e *expr) {
	times := timeArguments[e.name]
	if c.Dialect == sqldialect.MySQL || c.Dialect == sqldialect.SQLite && (e.kind != sqltree.Function || times == nil) {
		return
	}
	for i, arg := range e.args {
		for _, literal := range c.literals(arg) {
			switch written := literal.text[0]; {
			case c.Dialect == sqldialect.PostgreSQL:
				if says(written, "now", "today", "tomorrow", "yesterday") && c.takesTime(e, i) {
					refuse(literal.place, "PostgreSQL reads %s only once, when it prepares a statement: compare with now() or current_date", written)
				}
			case slices.Contains(times, i) && says(written, "now", "subsec", "subsecond"):
				refuse(literal.place, "the meaning of %s changes while the tables don't: write 'now' directly into a date function, "+
					"and compare that with the columns, as in at > date('now', '-30 days')", written)
			case i > slices.Max(times) && says(written, "localtime", "utc"):
				refuse(literal.place, "the meaning of %s depends on the machine's time zone: write the hours, such as '+2 hours'", written)
			}
		}
	}
}

// says reports whether a text has one of some words.
func says(text string, words ...string) bool {
	said := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) })
	return slices.ContainsFunc(said, func(word string) bool { return slices.Contains(words, word) })
}

// takesTime reports whether PostgreSQL may convert a text at some position of an expression to a time.
func (c *compiler) takesTime(e *expr, position int) bool {
	isMoment := func(e *expr) bool { // of the other short types, only those of users would take such a text
		t := c.typeOf(e)
		return t.kind == moment || t.kind == unknown && t.short && e.kind != sqltree.Cast && e.name != "jsonb_typeof"
	}
	switch {
	case e.kind == sqltree.Cast:
		return strings.HasPrefix(e.name, "time") || strings.HasPrefix(e.name, "date") || strings.HasPrefix(e.name, "ts") && strings.Contains(e.name, "range")
	case e.kind == sqltree.Case && slices.Contains(e.results(), e.args[position]):
		return slices.ContainsFunc(e.results(), isMoment)
	case e.kind == sqltree.Case:
		return bare(e.text[0]) == "case" && isMoment(e.args[0])
	case e.name == "date" || e.name == "timestamp" || e.name == "timestamptz":
		return true
	case slices.Contains(jsonBuilders, e.name), e.name == "||", slices.Contains([]string{"to_char", "format", "concat", "concat_ws", "jsonb_build_array", "jsonb_build_object"}, e.name):
		return false
	}
	return slices.ContainsFunc(e.args, isMoment)
}

// results returns the arguments of a CASE that follow THEN and ELSE.
func (e *expr) results() (all []*expr) {
	for i, arg := range e.args {
		if before := bare(e.text[i]); strings.HasSuffix(before, "then") || strings.HasSuffix(before, "else") {
			all = append(all, arg)
		}
	}
	return all
}

// literals returns the texts in the SQL that can become the value of an expression, or a part of it.
// It follows columns into their steps.
func (c *compiler) literals(e *expr) (found []*expr) {
	seen := map[*column]bool{}
	var follow func(e *expr)
	follow = func(e *expr) {
		sources := e.args
		switch k := c.typeOf(e).kind; {
		case k != text && k != unknown, seen[e.column]:
			return
		case e.kind == sqltree.Constant:
			found = append(found, e)
		case e.kind == sqltree.Case:
			sources = e.results()
		case e.name == "nullif", e.name == "->>", e.name == "#>>", e.name == "->", e.name == "#>", strings.Contains(e.name, "_extract"):
			sources = e.args[:min(1, len(e.args))]
		case e.name == "replace" && len(e.args) == 3:
			sources = []*expr{e.args[0], e.args[2]}
		case e.kind == sqltree.Column:
			seen[e.column] = true
			sources = e.item.table.sources(e.column)
		}
		for _, source := range sources {
			follow(source)
		}
	}
	follow(e)
	return found
}

// sources returns the expressions that give a column its values. A table of the sink has none.
func (t *table) sources(c *column) (all []*expr) {
	if c.lookup != nil {
		return []*expr{c.lookup.value}
	}
	for _, p := range t.parts {
		if e := p.exprs[c]; e != nil {
			all = append(all, e)
		}
	}
	return all
}
