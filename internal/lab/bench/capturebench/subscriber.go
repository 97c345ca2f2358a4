package capturebench

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sqldb"
)

// subscriber is a subscription of PostgreSQL's own logical replication, with its default settings.
type subscriber struct {
	source, db *database
	exists     bool
}

// create creates the subscription without starting it. The tables must already have the source's rows.
func (s *subscriber) create(ctx context.Context) error {
	slot := s.db.name
	// The subscription can't create its slot if both databases are in one server.
	err := s.source.exec(ctx,
		"CREATE PUBLICATION subscriber FOR ALL TABLES",
		fmt.Sprintf("SELECT pg_create_logical_replication_slot('%s', 'pgoutput')", slot),
	)
	if err != nil {
		return err
	}
	const create = `CREATE SUBSCRIPTION subscriber CONNECTION '%s' PUBLICATION subscriber
		WITH (create_slot = false, slot_name = %s, copy_data = false, enabled = false)`
	err = s.db.exec(ctx, fmt.Sprintf(create, strings.ReplaceAll(s.source.address, "'", "''"), slot))
	s.exists = err == nil
	return err
}

func (s *subscriber) start(ctx context.Context) error {
	return s.db.exec(ctx, "ALTER SUBSCRIPTION subscriber ENABLE")
}

// reach waits until readers see a value of the marker.
func (s *subscriber) reach(ctx context.Context, marker int64) error {
	return s.db.await(ctx, fmt.Sprintf("SELECT n = %d FROM marker", marker), nil)
}

// cpu returns 0, since the subscriber is a process of the target.
func (*subscriber) cpu() (time.Duration, error) { return 0, nil }

func (s *subscriber) stop(ctx context.Context) error {
	return s.db.exec(ctx, "ALTER SUBSCRIPTION subscriber DISABLE")
}

// check compares each table with the source's.
func (s *subscriber) check(ctx context.Context) error {
	for _, t := range tables {
		if err := s.db.compare(ctx, t.name, s.source, "TABLE "+t.name); err != nil {
			return fmt.Errorf("PostgreSQL's subscriber: %w", err)
		}
	}
	return nil
}

// drop drops the subscription, without which its database can't be dropped. The slot stays. It uses a new
// connection, because an interrupted query closes the usual one.
func (s *subscriber) drop(ctx context.Context) error {
	if !s.exists {
		return nil
	}
	err := sqldb.Exec(ctx, s.db.address,
		"ALTER SUBSCRIPTION subscriber DISABLE",
		"ALTER SUBSCRIPTION subscriber SET (slot_name = NONE)",
		"DROP SUBSCRIPTION subscriber",
	)
	s.exists = err != nil
	return err
}
