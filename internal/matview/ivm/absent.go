package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// absent has the functions and operators that the parser and the compiler accept, and the database lacks.
var absent = [3][]string{
	sqldialect.SQLite: strings.Fields("~ ~* !~ !~* ~~ ~~* !~~ !~~* |/ ||/ <=> ^ # #> #>> #-"),
	sqldialect.PostgreSQL: strings.Fields(`adddate addtime convert_tz date_add date_format date_sub datediff datetime day
		dayname dayofmonth dayofweek dayofyear elt field find_in_set from_days from_unixtime glob group_concat hex hour if
		ifnull iif instr isnull json_contains json_extract json_length json_quote json_type json_unquote json_valid
		julianday last_day lcase locate log2 makedate microsecond minute month monthname printf quarter quote sec_to_time
		sha1 sha2 std str_to_date strcmp strftime subdate substring_index subtime time time_format time_to_sec timediff
		timestamp timestampadd timestampdiff to_days to_seconds total truncate typeof ucase unhex unicode unix_timestamp
		unixepoch week weekday weekofyear year yearweek ==`),
	sqldialect.MySQL: strings.Fields(`age array_append array_cat array_length array_position array_remove array_to_string
		cardinality cbrt date_bin date_part date_trunc datetime gcd glob iif initcap isfinite json
		json_array_length jsonb_array_length jsonb_build_array jsonb_build_object jsonb_extract_path
		jsonb_extract_path_text jsonb_path_exists jsonb_path_query_first jsonb_strip_nulls jsonb_typeof julianday
		justify_days justify_hours justify_interval lcm make_date make_interval make_time make_timestamp
		make_timestamptz normalize num_nonnulls num_nulls overlaps overlay printf regexp_count regexp_match
		regexp_split_to_array scale sha256 split_part starts_with strftime string_to_array strpos timezone to_date to_hex
		to_jsonb to_number to_timestamp translate trim_scale trunc typeof unicode unixepoch width_bucket == ~ ~* !~ !~* ~~
		~~* !~~ !~~* |/`),
}

// warnIfAbsent warns of what the database lacks. It refuses nothing, because users may have defined it there.
func (c *compiler) warnIfAbsent(e *sqltree.Expr, at place) {
	called := e.Kind == sqltree.Function || e.Kind == sqltree.Operator
	complement := e.Name == "~" && len(e.Args) == 1
	if called && !complement && !c.Foreign && slices.Contains(absent[c.Dialect], e.Name) {
		c.warn(at, "this database has no built-in %s, so the start would fail: use its own functions and operators", e.Name)
	}
}
