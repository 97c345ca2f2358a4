package sqltree

import "strings"

// The phrases in messages about a view that fit only a sink. See [ForService].
const (
	Unmaterialize = "leave the view unmaterialized"
	PlainView     = "a view that is not materialized"
	EachRule      = "a rule with each"
	OwnTables     = "the sink's own tables"
)

// ForService returns a message about a view with the phrases that fit a service's report.
func ForService(message string) string {
	return strings.NewReplacer(
		Unmaterialize, "run the query with Service.Read",
		PlainView, "a query of Service.Read",
		EachRule, "a function of Apply",
		OwnTables, "the service's own tables",
	).Replace(message)
}
