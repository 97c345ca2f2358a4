package translate

// Parts of templates.
const (
	same    = ""  // the expression agrees as it is written
	none    = "-" // the row is not for this target
	special = "$" // [translator.render] has code for it

	midnight = " || 'T00:00:00.000000Z'"
	// nudged keeps a half from being a little less as a float.
	nudged = "$1 * 1.0000000000000004"
	// microseconds since 1970. SQLite's own functions round to milliseconds.
	microseconds1 = "(unixepoch(substr($1, 1, 19)) * 1000000 + CAST(substr($1, 21, 6) AS integer))"
	microseconds2 = "(unixepoch(substr($2, 1, 19)) * 1000000 + CAST(substr($2, 21, 6) AS integer))"
	day2          = "substr($2, 1, 10)"
	trueWords     = "'t', 'true', 'y', 'yes', 'on', '1'"
	// length is that by which PostgreSQL compares intervals. In their epoch, a year has 365.25 days instead.
	length = "(($m * 30 + $d) * $D + $u)"
	epoch  = "(" + length + " + $m DIV 12 * 453600000000)"
	// moved is SQLite's time $1 after the days and the time of an interval, in microseconds since the year 1.
	moved = "((unixepoch(min(date(substr($1, 1, 10), ($f$m) || ' months'), date(substr($1, 1, 8) || '01', (1 $f $m) || ' months', '-1 day')) || substr($1, 11, 9))" +
		" + 62135596800) * 1000000 + CAST(substr($1, 21, 6) AS integer) $f ($d * $D + $u))"
	secondOn    = "substr($1, instr($1 || $2, $2) + length($2))" // what follows the first separator
	decimalText = "CASE WHEN $1 IS NOT NULL THEN printf('%.$sf', $1 + 0.0) END"
)

// part returns SQLite's template for a field of a time.
func part(format string) string {
	return "CAST(strftime('" + format + "', substr($2, 1, 19)) AS integer)"
}

// cut returns MySQL's template for the beginning of a period.
func cut(format string) string { return "CAST(date_format($2, '" + format + "') AS datetime)" }

// table has all that is accepted. The first row that fits a call applies. See [row] for the notation.
var table = expand([]row{
	// The conversions that PostgreSQL adds by itself. A string is an operand of a concatenation.
	{"implicit", "int > bigint", smooth, same, same},
	{"implicit", "INTEGER > numeric", smooth, same, same},
	{"implicit", "NUMBER > float", 0, same, same},
	{"implicit", "real > float", 0, same, same},
	{"implicit", "date > timestamp", 0, "CAST($1 AS datetime)", "$1" + midnight},
	{"implicit", "seconds > duration", 0, "$1 * 1000000", "$1 * 1000000"},
	{"implicit", "interval > duration", 0, length, length},
	{"implicit", "PRINTED > string", 0, same, same},
	{"implicit", "numeric > string", ifFixed, same, decimalText},

	{"= <> < <= > >= between", "duration duration... > boolean", ifInterval, same, same},
	{"= <>", "ANY ANY > boolean", equates, same, same},
	{"< <= > >=", "ANY ANY > boolean", orders, same, same},
	{"between", "ANY ANY ANY > boolean", orders, same, same},
	{"in", "ANY ANY... > boolean", equates, same, same},
	{"is_distinct_from", "ANY ANY > boolean", equates | total, "NOT ($1 <=> $2)", same},
	{"is_not_distinct_from", "ANY ANY > boolean", equates | total, "$1 <=> $2", same},
	{"is_null", "ANY > boolean", chooses | total, same, same},
	{"is_true not", "boolean > boolean", 0, same, same},
	{"and or", "boolean boolean... > boolean", 0, same, same},
	{"coalesce", "interval interval > interval", calculates | ifCalculated, special, special},
	{"case coalesce", "ANY... > ANY", chooses, same, same},
	{"nullif", "ANY ANY > ANY", equates | partial, same, same},
	{"greatest", "ANY ANY... > ANY", orders | ifNotNull, same, "max"},
	{"least", "ANY ANY... > ANY", orders | ifNotNull, same, "min"},
	{"greatest", "ANY ANY > ANY", orders, "coalesce(greatest($1, $2), $1, $2)", "coalesce(max($1, $2), $1, $2)"},
	{"least", "ANY ANY > ANY", orders, "coalesce(least($1, $2), $1, $2)", "coalesce(min($1, $2), $1, $2)"},

	{"+ - *", "NUMBER NUMBER > NUMBER", smooth | noisy, same, same},
	{"+ - abs", "NUMBER > NUMBER", chooses, same, same},
	{"/", "INTEGER INTEGER > INTEGER", 0, "$1 DIV $2", same},
	{"/", "FRACTION FRACTION > FRACTION", smooth | divides | ifFloat, none, same},
	{"/", "FRACTION FRACTION > FRACTION", smooth | divides, same, "CAST($1 AS real) / $2"},
	{"%", "INTEGER INTEGER > INTEGER", 0, same, same},
	{"mod", "INTEGER INTEGER > INTEGER", 0, same, "$1 % $2"},
	{"% mod", "numeric numeric > numeric", ifFixed | noisy, same, "mod(round($1 * 1e$s), round($2 * 1e$s)) / 1e$s"},
	{"round floor ceil ceiling trunc", "INTEGER > float", 0, "CAST($1 AS double)", "CAST($1 AS real)"},
	{"round", "numeric digits? > numeric", rounds | smooth | ifShort, none, same},
	{"round", "DECIMAL digits? > numeric", rounds, same, "round(" + nudged + ", $s)"},
	{"round", "float > float", 0, same, "CASE WHEN abs($1 - trunc($1)) = 0.5 THEN 2 * round($1 / 2.0) ELSE round($1) END"},
	{"floor ceil ceiling", "FRACTION > FRACTION", rounds, same, same},
	{"trunc", "FRACTION > FRACTION", rounds, "truncate($1, 0)", same},
	{"sign", "INTEGER > float", 0, same, same},
	{"sign", "FRACTION > FRACTION", rounds, same, same},
	{"^ power pow", "float float > float", ifNoDecimal, "power($1, $2)", "power($1, $2)"},
	{"sqrt ln exp", "float > float", ifNoDecimal, same, same},

	{"||", "string string > text", 0, "concat($1, $2)", same},
	{"||", "string char > text", 0, "concat($1, $2)", same},
	{"||", "char string > text", 0, "concat($1, $2)", same},
	{"concat_ws", "pattern string... > text", total, same, same},
	{"concat", "string... > text", total | ifNotNull, same, same},
	{"concat", "string... > text", total, "concat_ws('', $*)", same},
	{"length char_length", "CHARACTERS > int", 0, "char_length", "length"},
	{"lower upper", "CHARACTERS > text", folds, same, same},
	{"btrim", "CHARACTERS > text", 0, "trim($1)", "trim($1)"},
	{"ltrim rtrim", "CHARACTERS > text", 0, "$f($1)", "$f($1)"},
	{"replace", "text text pattern > text", 0, same, same},
	{"substr substring", "CHARACTERS positive digits? > text", 0, same, "$f($*)"},
	{"substr substring", "CHARACTERS int > text", 0, "substr($1, greatest($2, 1))", "substr($1, max($2, 1))"},
	{"position strpos", "text pattern > int", searches, "instr($1, $2)", "instr($1, $2)"},
	{"split_part", "text letter 1 > text", 0, "substring_index($1, $2, 1)", "substr($1, 1, instr($1 || $2, $2) - 1)"},
	{
		"split_part", "text letter 2 > text", 0, "substring_index(substring_index(concat($1, $2), $2, 2), $2, -1)",
		"substr(" + secondOn + ", 1, instr(" + secondOn + " || $2, $2) - 1)",
	},
	{"lpad", "text positive letter > text", 0, same, "substr(replace(printf('%*s', max($2 - length($1), 0), ''), ' ', $3) || $1, 1, $2)"},
	{"left", "CHARACTERS digits > text", 0, same, "substr($1, 1, $2)"},
	{"right", "CHARACTERS positive > text", 0, same, "substr($1, -$2)"},
	{"like not_like", "text caseless > boolean", searches, same, same},
	{"like", "text pattern > boolean", searches, same, "glob($g, $1)"},
	{"not_like", "text pattern > boolean", searches, same, "NOT glob($g, $1)"},
	{"ilike", "text pattern > boolean", searches | folds, "lower($1) LIKE lower($2)", "glob($g, $1)"},
	{"not_ilike", "text pattern > boolean", searches | folds, "lower($1) NOT LIKE lower($2)", "NOT glob($g, $1)"},

	{"current_date", "> date", 0, same, same},
	{"now current_timestamp localtimestamp", "> timestamp", 0, same, "strftime('%Y-%m-%dT%H:%M:%f000Z', 'now')"},
	{"-", "date date > int", 0, "datediff($1, $2)", "CAST(julianday($1) - julianday($2) AS integer)"},
	{"+ -", "date int > date", 0, "CAST(timestampadd(DAY, $f$2, $1) AS date)", "date($1, ($f$2) || ' days')"},
	{"+", "int date > date", 0, "CAST(timestampadd(DAY, $1, $2) AS date)", "date($2, $1 || ' days')"},
	{"-", "timestamp timestamp > interval", calculates, "timestampdiff(MICROSECOND, $2, $1)", microseconds1 + " - " + microseconds2},
	{
		"+ -", "timestamp seconds > timestamp", 0, "CAST(timestampadd(SECOND, $f$2, $1) AS datetime(6))",
		"strftime('%Y-%m-%dT%H:%M:%S', substr($1, 1, 19), ($f$2) || ' seconds') || substr($1, 20)",
	},
	{
		"+ -", "timestamp months > timestamp", 0, "CAST(timestampadd(MONTH, $f$2, $1) AS datetime(6))",
		"min(date(substr($1, 1, 10), ($f$2) || ' months'), date(substr($1, 1, 8) || '01', (1 $f $2) || ' months', '-1 day')) || substr($1, 11)",
	},
	{
		"+ -", "timestamp interval > timestamp", 0, "CAST(timestampadd(MICROSECOND, $f($d * $D + $u), timestampadd(MONTH, $f$m, $1)) AS datetime(6))",
		"strftime('%Y-%m-%dT%H:%M:%S', " + moved + " / 1000000 - 62135596800, 'unixepoch') || printf('.%06dZ', " + moved + " % 1000000)",
	},
	{"+ -", "interval interval > interval", calculates, special, special},
	{"*", "INTEGER STEP > STEP", 0, same, same},
	{"*", "STEP INTEGER > STEP", 0, same, same},
	{"timezone", "'utc' timestamp > timestamp", 0, "$2", "$2"},
	{"date_trunc", "'year' TIME > timestamp", 0, cut("%Y-01-01"), "substr($2, 1, 4) || '-01-01'" + midnight},
	{
		"date_trunc", "'quarter' TIME > timestamp", 0, "CAST(timestampadd(QUARTER, quarter($2) - 1, " + cut("%Y-01-01") + ") AS datetime)",
		"date(substr($2, 1, 4) || '-01-01', ((" + part("%m") + " - 1) / 3 * 3) || ' months')" + midnight,
	},
	{"date_trunc", "'month' TIME > timestamp", 0, cut("%Y-%m-01"), "substr($2, 1, 7) || '-01'" + midnight},
	{"date_trunc", "'week' TIME > timestamp", 0, "CAST(timestampadd(DAY, -weekday($2), date($2)) AS datetime)", "date(" + day2 + ", '-6 days', 'weekday 1')" + midnight},
	{"date_trunc", "'day' TIME > timestamp", 0, cut("%Y-%m-%d"), day2 + midnight},
	{"date_trunc", "'hour' timestamp > timestamp", 0, cut("%Y-%m-%d %H:00:00"), "substr($2, 1, 13) || ':00:00.000000Z'"},
	{"date_trunc", "'minute' timestamp > timestamp", 0, cut("%Y-%m-%d %H:%i:00"), "substr($2, 1, 16) || ':00.000000Z'"},
	{"extract", "'year' TIME > numeric", 0, "extract(YEAR FROM $2)", part("%Y")},
	{"extract", "'quarter' TIME > numeric", 0, "extract(QUARTER FROM $2)", "(" + part("%m") + " + 2) / 3"},
	{"extract", "'month' TIME > numeric", 0, "extract(MONTH FROM $2)", part("%m")},
	{"extract", "'week' TIME > numeric", 0, "weekofyear($2)", "(CAST(strftime('%j', " + day2 + ", '-3 days', 'weekday 4') AS integer) + 6) / 7"},
	{"extract", "'day' TIME > numeric", 0, "extract(DAY FROM $2)", part("%d")},
	{"extract", "'doy' TIME > numeric", 0, "dayofyear($2)", part("%j")},
	{"extract", "'dow' TIME > numeric", 0, "dayofweek($2) - 1", part("%w")},
	{"extract", "'isodow' TIME > numeric", 0, "weekday($2) + 1", "(" + part("%w") + " + 6) % 7 + 1"},
	{"extract", "'hour' timestamp > numeric", 0, "extract(HOUR FROM $2)", part("%H")},
	{"extract", "'minute' timestamp > numeric", 0, "extract(MINUTE FROM $2)", part("%M")},
	{"extract", "'epoch' TIME > numeric", micro, "timestampdiff(MICROSECOND, '1970-01-01', $2) * 0.000001", microseconds2 + " / 1000000.0"},
	{"extract", "'epoch' interval > numeric", micro, epoch + " * 0.000001", epoch + " / 1000000.0"},
	{"extract", "'day' interval > numeric", 0, "$d + 0 * $u", "$d + 0 * $u"},
	{"to_char", "TIME format > text", 0, special, special},

	// A cast has the name of its type. The digits of numeric(p, s) are its second argument.
	{"::int ::bigint", "WHOLE > CAST", 0, "CAST($1 AS signed)", "CAST($1 AS integer)"},
	{"::int ::bigint", "numeric > CAST", 0, "CAST(round($1) AS signed)", "CAST(round($1) AS integer)"},
	{"::int ::bigint", "float > CAST", 0, "CAST(round($1) AS signed)", "CAST(CASE WHEN abs($1 - trunc($1)) = 0.5 THEN 2 * round($1 / 2.0) ELSE round($1) END AS integer)"},
	{"::numeric", "numeric > CAST", chooses | ifShort, "CAST($1 AS decimal(35, 0))", none},
	{"::numeric", "numeric > CAST", chooses, "$1", "CAST($1 AS numeric)"},
	{"::numeric", "float > unrounded", 0, "CAST($1 AS decimal(65, 14))", "round($1, 14)"},
	{"::numeric", "FRACTION digits > CAST", rounds, "CAST($1 AS decimal($p, $s))", "round(" + nudged + ", $s)"},
	{"::float", "float > CAST", 0, "CAST($1 AS double)", "CAST($1 AS real)"},
	{"::boolean", "WHOLE > CAST", 0, "$1 <> 0", "$1 <> 0"},
	{"::int ::bigint", "text > CAST", 0, "CAST(trim($1) AS signed)", "CAST($1 AS integer)"},
	{"::numeric", "text > CAST", 0, "CAST(trim($1) AS decimal(65, 30))", "CAST($1 AS real)"},
	{"::float", "text > CAST", 0, "CAST(trim($1) AS double)", "CAST($1 AS real)"},
	{"::boolean", "text > CAST", 0, "lower(trim($1)) IN (" + trueWords + ")", "lower(trim($1)) IN (" + trueWords + ")"},
	{"::text", "STORED > CAST", 0, "$1", "CAST($1 AS text)"},
	{"::text", "string > CAST", 0, "concat($1)", "CAST($1 AS text)"},
	{"::text", "boolean > CAST", 0, "CASE $1 WHEN 1 THEN 'true' WHEN 0 THEN 'false' END", "CASE $1 WHEN 1 THEN 'true' WHEN 0 THEN 'false' END"},
	{"::date", "TIME > CAST", 0, "CAST($1 AS date)", "substr($1, 1, 10)"},
	{"date", "TIME > date", 0, same, same},
	{"::timestamp", "timestamp > CAST", 0, "$1", "$1"},
	{"::time", "time > CAST", 0, "$1", "$1"},
	{"::uuid", "uuid > CAST", 0, "$1", "$1"},

	{"count", "ANY? > bigint", aggregate | chooses | total, same, same},
	{"sum", "int > bigint", aggregate, same, same},
	{"sum", "FRACTION > FRACTION", aggregate | smooth | noisy, same, same},
	{"avg", "FRACTION > FRACTION", aggregate | smooth | divides, same, same},
	{"sum avg", "interval > interval", aggregate | calculates, special, special},
	{"min max", "interval > interval", aggregate, special, special},
	{"min max", "ORDERED > ORDERED", aggregate | orders | chooses, same, same},
	{"bool_and every", "boolean > boolean", aggregate, "min", "min"},
	{"bool_or", "boolean > boolean", aggregate, "max", "max"},
	{"string_agg", "text pattern > text", aggregate, special, same},
	{"row_number rank dense_rank", "> bigint", window, same, same},
	{"ntile", "positive > int", window, same, same},
	{"percent_rank cume_dist", "> float", window, same, same},
	{"lag lead", "ANY digits? > ANY", window | chooses | partial, same, same},
	{"lag lead", "ANY digits ANY > ANY", window | chooses, special, same},
	{"first_value last_value", "ANY > ANY", window | chooses | partial, same, same},
})

// classes are the names for several kinds, in the order in which PostgreSQL prefers those.
var classes = map[string]string{
	"ANY":        "text boolean int bigint numeric float date timestamp time interval char uuid bytea enum citext other",
	"ORDERED":    "text int bigint numeric float date timestamp time char enum citext other",
	"INTEGER":    "int bigint",
	"WHOLE":      "int bigint boolean",
	"NUMBER":     "int bigint numeric float",
	"FRACTION":   "numeric float",
	"DECIMAL":    "numeric unrounded",
	"TIME":       "date timestamp",
	"STEP":       "seconds months",
	"CHARACTERS": "text char",
	"STORED":     "text char citext enum",
	"PRINTED":    "text int bigint date time uuid enum",
}

const (
	oneUnit  = "only add it to a time, with either months or whole days, hours, minutes and seconds"
	oneField = "take a field as text, as in doc->'a'->>'b'"
)

// remedies says what to write instead, by the name of a call or by the type of an argument.
var remedies = map[string]string{
	"seconds": oneUnit, "months": oneUnit, "::interval": oneUnit,
	"interval":  "take its seconds with extract(epoch FROM x)",
	"age":       "subtract the dates, which gives days",
	"timezone":  "report in UTC",
	"unrounded": "give it digits, as in x::numeric(12, 2)",
	"citext":    "write lower(x::text)",
	"char":      "cast it to text",
	"json":      oneField,
	"jsonb":     oneField,
	"^":         "cast the operands to float8",
	"::real":    "cast to float8",
	"case":      "cast all branches to one type",
	"greatest":  "give it two arguments of one type",
	"least":     "give it two arguments of one type",
}
