package viewstate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// Inventory is what one schema, database or file has of a service.
type Inventory struct {
	Summary // its Version is 0 if the service has no deploy metadata
	// Relations are the tables and views of the service that exist: those that Waltz keeps, the views of its
	// reports, and then those of Options.Tables, in the order of their creation.
	Relations []sqlcatalog.Relation
	// Steps are the tables in which its reports are stored.
	Steps []sqlcatalog.Relation
}

// Services returns the services that have deploy metadata or statements, by name, as far as the user
// may read those.
func (s Store) Services(ctx context.Context) (map[string]Inventory, error) {
	catalog := sqlcatalog.On(s.conn, s.dialect)
	metadata, err := ifReadable(ctx, catalog, MetadataTable, s.AllMetadata)
	if err != nil {
		return nil, err
	}
	statements, err := ifReadable(ctx, catalog, StatementsTable, s.Statements)
	if err != nil {
		return nil, err
	}
	existing, err := catalog.Relations(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]Inventory{}
	for service, text := range metadata {
		summary, err := Summarize(text)
		if err != nil {
			return nil, fmt.Errorf("service %s: %w", service, err)
		}
		kept := slices.DeleteFunc(slices.Clone(existing), func(r sqlcatalog.Relation) bool {
			return r.View || !slices.Contains(summary.Tables, r.Name)
		})
		inventory := Inventory{Summary: summary, Relations: kept}
		if err := s.Reports(service).addTo(ctx, &inventory, existing); err != nil {
			return nil, err
		}
		all[service] = inventory
	}
	for service, executed := range statements {
		own, err := catalog.Created(ctx, executed)
		if err != nil {
			return nil, err
		}
		inventory := all[service]
		own = slices.DeleteFunc(own, func(r sqlcatalog.Relation) bool { return slices.Contains(inventory.Relations, r) })
		inventory.Relations = append(inventory.Relations, own...)
		all[service] = inventory
	}
	for service, inventory := range all {
		if inventory.Aside != nil {
			inventory.Relations = relationsAside(inventory.Aside, existing)
			all[service] = inventory
		}
	}
	return all, nil
}

// addTo adds those of some relations to an inventory that belong to the reports.
func (r Reports) addTo(ctx context.Context, inventory *Inventory, existing []sqlcatalog.Relation) error {
	if !slices.Contains(existing, sqlcatalog.Relation{Name: r.InstancesTable}) {
		return nil
	}
	views, err := ifReadable(ctx, sqlcatalog.On(r.conn, r.dialect), r.NamesTable, r.Views)
	prefix := ReportsPrefix(r.service)
	for _, relation := range existing {
		if _, is := views[relation.Name]; is && relation.View {
			inventory.Relations = append(inventory.Relations, relation)
		}
		if strings.HasPrefix(relation.Name, prefix) {
			inventory.Steps = append(inventory.Steps, relation)
		}
	}
	return err
}

func ifReadable[T any](ctx context.Context, c sqlcatalog.Catalog, table string, read func(context.Context) (T, error)) (none T, _ error) {
	if readable, err := c.Readable(ctx, table); err != nil || !readable {
		return none, err
	}
	return read(ctx)
}
