package viewstate

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Name is a fixed name for SQL readers: a view, or on SQLite a link to a file.
type Name struct {
	Name    string
	Service string // that owns it
	Shown   int    // the Version whose table it shows, or 0
	Pending int    // the Version of a switch that has not ended, or 0
}

// PlainMarker returns a name without a view. Its row says that the service's other names have no prefix.
func PlainMarker(service string) string { return "waltz_plain_names_" + service }

// Names returns the fixed names of all services, in alphabetical order.
func (s Store) Names(ctx context.Context) ([]Name, error) {
	var all []Name
	var n Name
	const query = `SELECT name, service, shown, pending FROM waltz_service_names ORDER BY name`
	err := s.each(ctx, NamesTable, query, nil, []any{&n.Name, &n.Service, &n.Shown, &n.Pending}, func() { all = append(all, n) })
	return all, err
}

// SetNames returns the statements that replace the fixed names of a service. They have no arguments,
// so that they can be sent together with others. They must be in one transaction.
func SetNames(d sqldialect.Dialect, service string, names []Name) []string {
	statements := []string{"DELETE FROM waltz_service_names WHERE service = " + d.QuoteText(service)}
	for _, n := range names {
		statements = append(statements, fmt.Sprintf("INSERT INTO waltz_service_names (name, service, shown, pending) VALUES (%s, %s, %d, %d)",
			d.QuoteText(n.Name), d.QuoteText(service), n.Shown, n.Pending))
	}
	return statements
}
