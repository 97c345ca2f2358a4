package pgsource

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/capture"
)

// State is the catalog of a source for some names, from one snapshot.
type State struct {
	capture.Catalog                              // its tables have an Identity, and Copy.Estimate
	Look            Look                         // in the same snapshot
	Missing         map[capture.TableName]string // for each name that means no table, a message with a remedy
	Publication     uint32                       // its OID, or 0 if there is none

	names       []capture.TableName
	objects     []capture.ObjectName
	types       []uint32 // within the objects
	session     session
	publication publication
	trees       map[uint32]tree     // of the tables and of the publication's members, by OID
	refusals    map[uint32]Finding  // of the tables that have one, by OID
	rights      map[uint32]rights   // by OID
	columns     map[uint32][]column // by the table's OID
	citus       bool                // the source has that extension
	lookSQL     string
}

// Inspect reads the catalog for some names.
func (c *Conn) Inspect(ctx context.Context, names []capture.TableName) (*State, error) {
	return c.InspectBound(ctx, names, nil)
}

// InspectBound is like Inspect, but also finds the renamed tables to which those names are bound, and some objects.
func (c *Conn) InspectBound(ctx context.Context, names []capture.TableName, bound capture.Names, objects ...capture.ObjectName) (*State, error) {
	s := &State{names: slices.Clone(names), Missing: map[capture.TableName]string{}, refusals: map[uint32]Finding{}}
	s.Names = bound
	s.objects = objects
	options := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	if err := pgx.BeginTxFunc(ctx, c.Conn, options, func(pgx.Tx) error { return c.inspect(ctx, s) }); err != nil {
		return nil, fmt.Errorf("read the catalog of the source %s: %w", c.source, err)
	}
	return s, nil
}

func (c *Conn) inspect(ctx context.Context, s *State) (err error) {
	if s.session, err = c.readSession(ctx); err != nil {
		return err
	}
	s.Database = s.session.database()
	if s.publication, err = c.readPublication(ctx); err != nil {
		return err
	}
	s.Publication = s.publication.OID
	oids, err := c.resolve(ctx, s)
	if err != nil {
		return err
	}
	if s.trees, err = c.readTrees(ctx, slices.Concat(oids, s.publication.tables())); err != nil {
		return err
	}
	if err := c.refuseSharded(ctx, s, oids); err != nil {
		return err
	}
	if s.columns, err = c.readColumns(ctx, oids); err != nil {
		return err
	}
	for _, oid := range oids {
		s.addTable(s.trees[oid])
	}
	if err := c.addObjects(ctx, s); err != nil {
		return err
	}
	s.lookSQL = lookSQL(s)
	if s.Look, err = c.Look(ctx, s); err != nil {
		return err
	}
	// The functions for rights ignore the snapshot. They come after the look, so that the next look
	// notices a GRANT that they have missed.
	s.rights, err = c.readRights(ctx, oids)
	return err
}

// HasLog reports whether the database holds a log, whose appends also write WAL.
func (s *State) HasLog() bool { return len(s.session.Logs) > 0 }

// addTable adds the root of a tree to the catalog.
func (s *State) addTable(t tree) {
	root := t.root()
	table := capture.Table{TableName: root.name(), RowSecurity: root.RowSecurity}
	table.Identity = capture.Identity{
		OID:                root.OID,
		Name:               root.NameVersion,
		View:               root.Kind == "v",
		Inherited:          root.HadChildren && root.Kind == kindTable,
		Publication:        s.publication.OID,
		PublicationVersion: capture.RowVersion{Xmin: s.publication.Xmin},
		Membership:         s.publication.membership(t),
	}
	for _, c := range s.columns[root.OID] {
		table.Columns = append(table.Columns, c.describe(root.name()))
		table.Identity.Columns = append(table.Identity.Columns, c.Identity)
	}
	for _, r := range t {
		table.Identity.Relations = append(table.Identity.Relations, r.identity(&table))
		table.Identity.Reordered = table.Identity.Reordered || r.Order != root.Order
		if r.leaf() {
			table.Copy.Estimate += r.Rows
		}
	}
	key, refusal := t.key(s.session.Version)
	if sharded, is := s.refusals[root.OID]; is {
		refusal = &sharded
	}
	if slices.Contains(s.session.Logs, root.Schema) {
		refusal = &Finding{Text: showTable(root.name()) + " can't be captured: it is a part of a log; to read the log's transactions, use a sink without source.postgres"}
	}
	if refusal != nil {
		table.Refusal = refusal.String()
		s.refusals[root.OID] = *refusal
	} else {
		table.Identity.Key = key.OID
		for _, name := range key.Columns {
			table.Key = append(table.Key, table.Column(name).Number)
		}
	}
	s.Tables = append(s.Tables, table)
}

// collect runs a query whose rows are JSON, and decodes them.
func collect[T any](ctx context.Context, c *Conn, query string, args ...any) ([]T, error) {
	rows, err := c.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[T])
}
