package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/rpc/version"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// isBeside reports whether the version has a schema, database or file beside Database.
func (o *Options) isBeside() bool { return o.Version > 1 && !o.OwnDatabase }

// moveBack gives the version's tables their names again, if a later version has taken those for SQL readers.
func (c candidate) moveBack(ctx context.Context) (moved bool, _ error) {
	o := c.options
	if o.isBeside() {
		return false, nil
	}

	// The start reports a database that it can't read, and refuses tables that are still aside.
	pools, _ := openExisting(ctx, o.Database, true)
	defer survey.Close(pools)
	names := fixednames.Names{DB: pools[1], Dialect: anydb.Of(o.Database).Dialect, Service: o.Name}
	if names.DB == nil {
		return false, nil
	}
	if taken, _ := names.Taken(ctx); !taken {
		return false, nil
	}

	if err := c.checkNotFenced(ctx, pools); err != nil {
		return false, err
	}

	err := names.MoveBack(ctx, o.Version)
	for errors.Is(err, sqlviews.ErrInUse) && retry.Sleep(ctx, time.Second) == nil {
		c.logger.Once("move back", "", "the start waits for the transaction of an SQL reader to end")
		err = names.MoveBack(ctx, o.Version)
	}
	if err != nil {
		return false, fmt.Errorf("take the names of the tables back from a later version: %w; if an SQL view of yours reads them, drop it, and create it again after the start", err)
	}
	return true, nil
}

// checkNotFenced refuses a release that the fence does not admit. It would only wait, and readers would get its rows
// instead of those of the active version.
func (c candidate) checkNotFenced(ctx context.Context, pools map[int]*sql.DB) error {
	if c.options.migrating {
		return nil
	}

	// No version counts as its own here, because the metadata of tables that are aside can't be read.
	others := survey.Options{Service: c.name, Dialect: anydb.Of(c.options.Database).Dialect, LogID: c.log.LogID(), Partitions: c.log.Partitions()}
	versions, err := survey.Read(ctx, others, pools)
	if err != nil {
		return err
	}
	history, err := versions.Fences(c.name, c.log).Through(ctx, c.set.First(), math.MaxInt64)
	if err != nil {
		return err
	}

	if terms := newTerms(c.options, c.program); history.Standing(&terms) == fence.Fenced {
		return takeover.Refusal(terms, history)
	}
	return nil
}

// releaseNames reports a start that has failed after moveBack. The later version waits for that, and then takes the
// names again.
func (c candidate) releaseNames(reason error) error {
	o := c.options
	database := anydb.Of(o.Database)
	db, err := database.OpenDB()
	if err != nil {
		return err
	}

	state := heartbeat.State{Release: version.Own().Release, Log: c.log.LogID(), Fence: o.Fence, Starting: true, MovesBack: true}
	heartbeat.Start(heartbeat.Options{
		Subject: heartbeat.Subject{Kind: heartbeat.Service, Name: o.Name, Version: o.Version},
		DB:      db, OwnsDB: true, Dialect: database.Dialect, Board: c.board, Logger: c.logger.Logger,
		State: func(context.Context) heartbeat.State { return state },
	}).Stop(redacted(reason))
	return nil
}
