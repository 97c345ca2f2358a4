package deploy

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// edit changes the stored metadata.
func (d *deployment) edit(ctx context.Context, change func(*registry.Record) error) error {
	return d.locked(ctx, func(tx sqltable.Conn) error {
		was, err := d.read(ctx, tx)
		if err != nil {
			return err
		}
		r, err := registry.Parse(was)
		if err == nil {
			err = change(r)
		}
		if err != nil {
			return err
		}
		return d.store(ctx, tx, was, r.String())
	})
}

func (d *deployment) store(ctx context.Context, tx sqltable.Conn, was, text string) error {
	if was == "" {
		return viewstate.On(tx, d.Dialect).InsertMetadata(ctx, d.Service, text)
	}
	return viewstate.On(tx, d.Dialect).UpdateMetadata(ctx, d.Service, text)
}

// locked calls do in an SQL transaction that has locked all high-water marks of the service.
func (d *deployment) locked(ctx context.Context, do func(sqltable.Conn) error) error {
	for {
		err := sqltable.InTransaction(ctx, d.DB, func(tx sqltable.Conn) error {
			if err := viewstate.On(tx, d.Dialect).LockMarks(ctx, viewstate.Service(d.Service)); err != nil {
				return err
			}
			return do(tx)
		})
		if err == nil || ctx.Err() != nil || !d.Tables.Contended(err) {
			return err
		}
	}
}

func (d *deployment) state() viewstate.Store { return viewstate.On(sqltable.Standard(d.DB), d.Dialect) }

func (d *deployment) catalog() sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(d.DB), d.Dialect)
}

// readIfMigrated is like read, and also returns "" if the database lacks the table of the metadata.
func (d *deployment) readIfMigrated(ctx context.Context, from sqltable.Conn) (string, error) {
	if migrated, err := d.migrated(ctx, viewstate.MetadataTable); err != nil || !migrated {
		return "", err
	}
	return d.read(ctx, from)
}

// current returns the metadata as it is stored now.
func (d *deployment) current(ctx context.Context) (*registry.Record, error) {
	text, err := d.readIfMigrated(ctx, sqltable.Standard(d.DB))
	if err != nil {
		return nil, err
	}
	return registry.Parse(text)
}
