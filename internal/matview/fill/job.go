package fill

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/pace"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Job fills views while the batches continue. The package comment has its steps.
type Job struct {
	*Filler
	// Reached is called between the parts of the work, for tests. It may be nil.
	Reached func(stage string)

	name    string  // of its own table; those of its copies and logs begin with it
	conn    session // on SQLite, it has the copies
	commits int64   // of its transactions on conn

	stale  []*ivm.Step          // those that it fills
	steps  []*ivm.Step          // all that their views need, redirected to the copies
	copies copies               // of tables, of the clock, and of the steps that are not stale
	logs   map[string]changeLog // by table
	logged bool                 // the stored plan has got the step that writes them
	failed upkeep.Broken

	pace   pace.Pace
	behind int64 // how many batches the copies lacked when it last looked
}

// session is a connection, or on PostgreSQL the pool. There a job keeps nothing in a session, and connections may be scarce.
type session interface {
	sqltable.Beginner
	sqltable.Handle
}

// cleanUpMax limits what is done after the context of a job has ended.
const cleanUpMax = 5 * time.Second

// Run does the work. Afterwards the database keeps the views of the plan, beside those that it has
// kept before. If it fails, the views are as they were.
func (j *Job) Run(ctx context.Context) error {
	stop := parallel.Start(ctx, j.beat)
	err := j.onConnection(ctx)
	stop()
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), cleanUpMax)
		defer cancel()
	}
	found, failed := j.Objects(ctx)
	if failed != nil {
		return errors.Join(err, failed)
	}
	if err != nil && (found[j.name] == "" || j.overtaken(ctx)) {
		err = ErrOvertaken
	}
	own := slices.DeleteFunc(found.Tables(), func(name string) bool { return !strings.HasPrefix(name, j.name) })
	return errors.Join(err, j.remove(ctx, j.name, own))
}

// overtaken reports whether another process has changed the stored plan under the job. That can fail
// any of its statements.
func (j *Job) overtaken(ctx context.Context) bool {
	if !j.logged {
		return false
	}
	err := j.Transaction(ctx, func(tx *sql.Tx) error { return j.hold(ctx, tx) })
	return errors.Is(err, ErrOvertaken)
}

func (j *Job) onConnection(ctx context.Context) (err error) {
	if err := j.Create(ctx, true); err != nil {
		return err
	}

	j.conn = j.DB
	if j.Dialect != sqldialect.PostgreSQL {
		conn, err := j.DB.Conn(ctx)
		if err != nil {
			return err
		}
		// This closes the connection, which has its own settings, and on SQLite the copies.
		defer func() { _ = conn.Raw(func(any) error { return sqldriver.ErrBadConn }) }()
		j.conn = conn
	}

	if j.Dialect == sqldialect.SQLite {
		if err := j.private(ctx, "PRAGMA temp_store = FILE", "PRAGMA busy_timeout = 1"); err != nil {
			return err
		}
	}
	stages := []struct {
		name string
		do   func(context.Context) error
	}{
		{"created", j.choose}, {"chosen", j.startLogging}, {"logging", j.copyRows}, {"copied", j.align}, {"aligned", j.compute}, {"computed", j.catchUp},
	}
	for _, stage := range stages {
		j.reached(stage.name)
		if err := stage.do(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (j *Job) reached(stage string) {
	if j.Reached != nil {
		j.Reached(stage)
	}
}

// views returns the names of the views that are being filled, for people.
func (j *Job) views() string { return strings.Join(viewsOf(j.stale), ", ") }

func viewsOf(steps []*ivm.Step) (names []string) {
	for _, s := range steps {
		names = append(names, s.Views...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// write is a [writer] on the job's connection.
func (j *Job) write(ctx context.Context, do func(*sql.Tx) error) error {
	for {
		var began time.Time
		err := j.transaction(ctx, j.conn, func(tx *sql.Tx) error {
			began = time.Now()
			if err := j.fence(ctx, sqltable.Standard(tx)); err != nil {
				return err
			}
			return do(tx)
		})
		if err == nil {
			j.commits++
			return j.yield(ctx, time.Since(began))
		}
		if fault, _ := j.Fault(err); !fault.Locked || !began.IsZero() || ctx.Err() != nil {
			return err
		}
	}
}

// writeSteps is a [writer] for the steps that the job fills. An earlier release knows no leases, and
// may fill the same steps. So the transaction commits only while nobody else keeps them.
func (j *Job) writeSteps(ctx context.Context, do func(*sql.Tx) error) error {
	return j.write(ctx, func(tx *sql.Tx) error {
		if err := do(tx); err != nil {
			return err
		}
		return j.hold(ctx, tx)
	})
}

// hold calls [Job.checkStored], and keeps the stored plan from changing until the transaction ends.
func (j *Job) hold(ctx context.Context, tx *sql.Tx) error {
	stored, err := j.Host.Hold(ctx, tx)
	if err != nil {
		return err
	}
	return j.checkStored(ctx, sqltable.Standard(tx), stored)
}

// private executes long statements for which no batch has to wait. On SQLite, they may write only
// temporary tables.
func (j *Job) private(ctx context.Context, statements ...string) error {
	if j.Dialect == sqldialect.SQLite {
		return sqltable.ExecAll(ctx, sqltable.Standard(j.conn), statements...)
	}
	statements = sqlcatalog.Closed(j.Dialect, statements...)
	return j.write(ctx, func(tx *sql.Tx) error { return sqltable.ExecAll(ctx, sqltable.Standard(tx), statements...) })
}

// exclusive is like [Filler.Exclusive], on the job's connection.
func (j *Job) exclusive(ctx context.Context, do func(tx *sql.Tx, stored *ivm.Plan) error) error {
	return j.write(ctx, func(tx *sql.Tx) error {
		stored, err := j.Host.Lock(ctx, tx)
		if err != nil {
			return err
		}
		return do(tx, stored)
	})
}

// choose finds the steps to fill, and creates the copies and logs that they need.
func (j *Job) choose(ctx context.Context) error {
	err := j.exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if err := j.requireObjects(ctx, tx, j.wanted()); err != nil {
			return err
		}
		broken, err := j.BrokenIn(ctx, sqltable.Standard(tx), stored)
		if err != nil {
			return err
		}
		j.stale = j.Stale(stored, broken)
		return j.startClock(ctx, sqltable.Standard(tx), stored)
	})
	if err != nil {
		return err
	}
	views := viewsOf(j.stale)
	needed := slices.DeleteFunc(slices.Clone(j.Plan.Steps), func(s *ivm.Step) bool {
		return !slices.ContainsFunc(s.Views, func(name string) bool { return slices.Contains(views, name) })
	})
	j.copies = copies{}
	j.logs = map[string]changeLog{}
	for _, s := range needed {
		if !slices.Contains(j.stale, s) {
			j.addCopies(s.Tables...)
		}
		for _, f := range s.Feeds {
			j.addSource(f.On)
		}
	}
	j.steps = j.copies.redirect(j.Dialect, j.StepPrefix(), needed)
	for table, l := range j.logs {
		l.columns, err = sqlcatalog.On(sqltable.Standard(j.conn), j.Dialect).CopiedColumns(ctx, table)
		if err != nil {
			return err
		}
		j.logs[table] = l
		if err := j.Host.Briefly(ctx, l.table.Name, j.restricted(l.create(), table, l.name)); err != nil {
			return fmt.Errorf("create a log of table %s: %w", l.table.Name, err)
		}
	}
	return j.createCopies(ctx)
}

func (j *Job) addCopies(tables ...string) {
	for _, table := range tables {
		if j.copies[table] == "" {
			j.copies[table] = fmt.Sprint(j.name, "_", len(j.copies)+1)
		}
	}
}

// addSource adds what the job needs of something that a step reads, unless that is another step.
func (j *Job) addSource(name string) {
	if name == j.Plan.Clock() {
		j.addCopies(name)
	}
	if i := slices.IndexFunc(j.Tables, func(t ivm.Table) bool { return t.Name == name }); i >= 0 {
		j.addCopies(name)
		j.logs[name] = changeLog{dialect: j.Dialect, name: j.copies[name] + "_log", table: j.Tables[i]}
	}
}

// startLogging makes all batches write the logs.
func (j *Job) startLogging(ctx context.Context) error {
	step := &ivm.Step{Name: j.name, Views: viewsOf(j.stale)}
	added := &ivm.Plan{Format: ivm.Format, Compiler: ivm.Compiler, Reads: map[string][]string{}, Steps: []*ivm.Step{step}}
	added.KeyTypes = j.Plan.KeyTypes
	var logs []string
	for table, l := range j.logs {
		logs = append(logs, l.name)
		step.Feeds = append(step.Feeds, l.feeds(j.name)...)
		added.Reads[table] = j.Plan.Reads[table]
	}
	err := j.exclusive(ctx, func(tx *sql.Tx, stored *ivm.Plan) error {
		if err := j.requireObjects(ctx, tx, logs); err != nil {
			return err
		}
		if stored == nil {
			return j.Host.Save(ctx, tx, added)
		}
		return j.Host.Save(ctx, tx, withoutLogging(j.Prefix, stored).With(added))
	})
	j.logged = err == nil
	return err
}

// align applies all that was logged while the tables were copied. Then the copies have one state.
func (j *Job) align(ctx context.Context) error {
	defer j.report("copying tables for a materialized view", "view", j.views())()
	var s *span
	align := func(c sqltable.Conn) (err error) {
		s, err = j.nextSpan(ctx, c, 0)
		if err != nil {
			return err
		}
		return s.apply(ctx, c, j.copies)
	}
	var err error
	if j.Dialect == sqldialect.SQLite {
		err = align(sqltable.Standard(j.conn))
	} else {
		err = j.write(ctx, func(tx *sql.Tx) error { return align(sqltable.Standard(tx)) })
	}
	if err != nil {
		return err
	}
	return j.write(ctx, func(tx *sql.Tx) error {
		for table := range j.logs {
			if err := j.analyze(ctx, sqltable.Standard(tx), j.copies[table]); err != nil {
				return err
			}
		}
		return j.markDone(ctx, sqltable.Standard(tx), s)
	})
}

func (j *Job) markDone(ctx context.Context, c sqltable.Conn, s *span) error {
	return j.setNumber(ctx, c, rowDone, s.to)
}

// compute fills the steps from the copies.
func (j *Job) compute(ctx context.Context) error {
	for i, s := range j.steps {
		if s.Fill == "" || j.failed.Skips(s) {
			continue
		}
		stop := j.reportStep(j.steps, i)
		err := j.computeStep(ctx, s)
		if err == nil && j.Dialect == sqldialect.PostgreSQL {
			err = j.write(ctx, func(tx *sql.Tx) error { return j.analyze(ctx, sqltable.Standard(tx), j.copies.of(s.Name)) })
		}
		stop()
		if err == nil {
			continue
		}
		err = j.Failed(s, err)
		if !j.failed.Add(err) {
			return fmt.Errorf("fill the %w", err)
		}
	}
	working := slices.DeleteFunc(slices.Clone(j.steps), j.failed.Skips)
	return j.writeSteps(ctx, func(tx *sql.Tx) error {
		if err := j.try(ctx, sqltable.Standard(tx), working); err != nil {
			return fmt.Errorf("fill the %w", err)
		}
		return nil
	})
}
