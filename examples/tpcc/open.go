package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/examples/tpcc/plpgsql"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
	"github.com/waltz-log/waltz/examples/tpcc/wholesale"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// driver has the functions of a database's package.
type driver struct {
	at      func(address string) service.Database
	openDB  func(address string) (*sql.DB, error)
	analyze string // collects statistics for the planner
	prepare string // runs before the load, unless it is ""
}

func (o *options) driver() driver {
	switch scheme, _, _ := strings.Cut(o.db, ":"); scheme {
	case "sqlite":
		return driver{sqlite.At, sqlite.OpenDB, `ANALYZE`, ""}
	case "mysql", "mariadb":
		return driver{mysql.At, mysql.OpenDB, `ANALYZE TABLE stock, order_lines`, ""}
	}
	return driver{postgres.At, postgres.OpenDB, `VACUUM ANALYZE`, fillFactors}
}

// fillFactors are those of the rival. They leave room in each page, so that an update need not touch an index.
const fillFactors = `
	ALTER TABLE customers SET (fillfactor = 85);
	ALTER TABLE orders SET (fillfactor = 85);
	ALTER TABLE order_lines SET (fillfactor = 80);
	ALTER TABLE stock SET (fillfactor = 90)`

func (o *options) openService(ctx context.Context) (*service.Service, error) {
	return service.Open(ctx, service.Options{
		Name: "tpcc", Log: o.log, Schemes: []waltz.Scheme{embedded.Scheme, pglog.Scheme}, Database: o.driver().at(o.db),
		MemoryMax: 1 << 30,
	}, wholesale.Events()...)
}

// withSystem calls use while the service runs and has caught up, or with the rival.
func (o *options) withSystem(ctx context.Context, use func(context.Context, spec.System) error) error {
	if o.rival {
		system, err := plpgsql.Open(ctx, o.db)
		if err != nil {
			return err
		}
		defer system.Close()
		return use(ctx, system)
	}
	s, err := o.openService(ctx)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		err := s.Run(ctx)
		stop()
		ended <- err
	}()
	if err = s.CatchUp(ctx); err == nil {
		var delivered *sync.Map
		if o.hints {
			delivered = new(sync.Map)
		}
		err = use(ctx, wholesale.System{Service: s, WholeDeliveries: o.whole, Delivered: delivered})
	}
	stop()
	return errors.Join(<-ended, err)
}

func (o *options) withDB(use func(*sql.DB) error) error {
	db, err := o.driver().openDB(o.db)
	if err != nil {
		return err
	}
	defer db.Close()
	return use(db)
}

func (o *options) exec(ctx context.Context, statements string) error {
	if statements == "" {
		return nil
	}
	return o.withDB(func(db *sql.DB) error {
		_, err := db.ExecContext(ctx, statements)
		return err
	})
}
