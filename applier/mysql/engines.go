package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// syntaxError is the answer of MariaDB and MySQL to a statement that only Vitess has.
const syntaxError = 1064

// checkEngine looks for engines that only speak MySQL's protocol. It runs before the migrations,
// which may fail on them for a less helpful reason.
func (a *address) checkEngine(ctx context.Context, db *sql.DB, o applier.Options) error {
	c, err := connect(ctx, db)
	if err != nil {
		return err
	}
	tiDB := c.facts.tiDB
	c.release(ctx)

	if tiDB {
		tables.Warn(o, "the server is TiDB, on which Waltz is untested: prefer MariaDB or MySQL")
	}
	return a.checkVitess(ctx, db, o)
}

// checkVitess refuses a new view in a keyspace of Vitess that has several shards. It asks every
// server for its shards, because the version that Vitess reports need not have its name.
func (a *address) checkVitess(ctx context.Context, db *sql.DB, o applier.Options) error {
	keyspace, _, _ := strings.Cut(a.config.DBName, "@") // a type of tablet may follow, as in shop@primary

	var shard string
	shards := map[string]int{} // by keyspace, for those that may have the view's tables
	err := sqltable.Each(ctx, sqltable.Standard(db), "SHOW VITESS_SHARDS", nil, []any{&shard}, func() {
		if name, _, _ := strings.Cut(shard, "/"); name == keyspace || keyspace == "" {
			shards[name]++
		}
	})
	if err != nil && !hasNumber(err, []uint16{syntaxError}) {
		tables.Warn(o, "can't tell whether the database is a sharded keyspace of Vitess", "error", err)
	}

	sharded := slices.DeleteFunc(slices.Sorted(maps.Keys(shards)), func(name string) bool { return shards[name] == 1 })
	if len(sharded) == 0 {
		return nil
	}
	if len(sharded) < len(shards) {
		tables.Warn(o, "the address names no keyspace of Vitess, and in a sharded one an event could be lost or applied twice: "+
			"keep the view's tables in one unsharded keyspace, and name it in the address", "sharded", sharded)
		return nil
	}

	return tables.RefuseNew(ctx, db, sqldialect.MySQL, o, &SettingError{
		"keyspace " + sharded[0] + " of Vitess", fmt.Sprintf("split into %d shards", shards[sharded[0]]), "one shard",
		"shards commit separately and share no snapshot, so an event could be lost or applied twice; " +
			"use an unsharded keyspace; to use several databases, give each a set of partitions",
	})
}
