package plain

import (
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqllex"
)

// WrapDocuments returns a query with the same result, in which the document of each JSON_TABLE is an expression.
// MySQL 8.4 refuses a bare column of a view or of a WITH query there, with error 1210.
func WrapDocuments(d sqldialect.Dialect, query string) string {
	if d != sqldialect.MySQL {
		return query
	}

	// Going backwards keeps the earlier offsets valid.
	tokens := sqllex.Scan(d, query)
	for i := range slices.Backward(tokens) {
		rest := tokens[i:]
		if !rest.Take("json_table", "(") {
			continue
		}
		document, _ := rest.Cut(",")
		if len(document) == 0 || slices.ContainsFunc(document, func(t sqllex.Token) bool { return t.Is("select") }) { // that may have a JSON_TABLE, too
			continue
		}
		start, end := document[0].Start, document[len(document)-1].End()
		query = query[:start] + "COALESCE(" + query[start:end] + ")" + query[end:]
	}
	return query
}
