package sqltree

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// sqliteFunctions are the functions of SQLite, and sqlitePrefixes begin the names of its others.
var (
	sqliteFunctions = strings.Fields(`abs acos acosh asin asinh atan atan2 atanh avg bm25 ceil ceiling changes char coalesce
		concat concat_ws cos cosh count cume_dist current_date current_time current_timestamp date datetime degrees dense_rank
		exp first_value floor format glob group_concat hex highlight if ifnull iif instr json json_array json_array_insert
		json_array_length json_each json_error_position json_extract json_group_array json_group_object json_insert json_object
		json_patch json_pretty json_quote json_remove json_replace json_set json_tree json_type json_valid jsonb jsonb_array
		jsonb_array_insert jsonb_each jsonb_extract jsonb_group_array jsonb_group_object jsonb_insert jsonb_object jsonb_patch
		jsonb_remove jsonb_replace jsonb_set jsonb_tree julianday lag last_insert_rowid last_value lead length like likelihood
		likely ln load_extension log log10 log2 lower ltrim match max min mod nth_value ntile nullif octet_length percent_rank
		pi pow power printf quote radians random randomblob rank replace round row_number rtrim sign sin sinh snippet soundex
		sqrt strftime string_agg substr substring subtype sum tan tanh time timediff total total_changes trim trunc typeof
		unhex unicode unistr unistr_quote unixepoch unlikely upper zeroblob`)
	sqlitePrefixes = strings.Fields("fts5 geopoly_ rtree sqlite_ waltz_")
)

// notInMySQL are aggregates of the other databases. Other functions can't be ruled out, because
// they may be stored in the database.
var notInMySQL = strings.Fields(`array_agg bool_and bool_or corr covar_pop covar_samp every json_agg json_object_agg jsonb_agg jsonb_object_agg mode
	regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy string_agg total`)

func inSQLite(name string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.Contains(sqliteFunctions, name) || slices.ContainsFunc(sqlitePrefixes, begins)
}

// checkBuiltin looks for a function that the database does not have.
func (r *reader) checkBuiltin(n proto.Message) {
	var name string
	switch n := n.(type) {
	case *ast.MinMaxExpr:
		name = r.word(r.index(n.Location))
	case *ast.FuncCall:
		name = r.function(n)
		if name != r.word(r.index(n.Location)) { // the grammar has made it up
			return
		}
	default:
		return
	}
	lacking := r.dialect == sqldialect.SQLite && !inSQLite(name) || r.dialect == sqldialect.MySQL && slices.Contains(notInMySQL, name)
	r.lacksIf(lacking, n, "function "+name, "write the expression with the database's own functions")
}
