package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/lab/process"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

func (d *demo) showConflicts(ctx context.Context) error {
	d.chapter("Conflicts that were retried", `
The load has had the same race many times. Whenever the log has refused a transaction, its function
has run again on the new balance. If the money was still enough, the customer saw no error.`)

	rows := [][]string{{"", "retries"}}
	for _, l := range d.ledgers {
		retries, err := l.retries(ctx)
		if err != nil {
			return err
		}
		rows = append(rows, []string{l.name, strconv.Itoa(l.earlierRetries + retries)})
	}
	return d.table(rows)
}

// view is the set of tables that one applier writes.
type view struct {
	title, name string
	db          database
	applier     *process.Child
}

func (d *demo) views() (all []view) {
	for _, l := range d.ledgers {
		all = append(all, view{l.name, ledgerView, l.db, l.Child})
	}
	for _, s := range sinks {
		all = append(all, view{"sink " + s.name, s.name, d.reports, d.sinks})
	}
	return all
}

// settle waits until the log has stopped growing, and all views have reached its end. It returns
// that end. No load may be running.
func (d *demo) settle(ctx context.Context) ([]waltz.ID, error) {
	if _, err := d.catchUp(ctx); err != nil {
		return nil, err
	}

	// The tables now show every transfer. The ledgers may still have to append the credits of those
	// that go to another partition.
	const query = "SELECT count(*) FROM crossings WHERE step < 3"
	l := d.ledgers[0]
	err := process.Until(ctx, l.Alive, func(ctx context.Context) error {
		var pending int
		if err := sqltable.First(ctx, l.db.conn, query, &pending); err != nil {
			return err
		}
		if pending > 0 {
			return fmt.Errorf("%d transfers are pending", pending)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("wait for the %s: %w", l.name, err)
	}

	return d.catchUp(ctx)
}

// catchUp waits until all views have reached the present end of the log, and returns that end.
func (d *demo) catchUp(ctx context.Context) ([]waltz.ID, error) {
	end, err := d.logEnd(ctx)
	if err != nil {
		return nil, err
	}

	for _, v := range d.views() {
		err := process.Until(ctx, v.applier.Alive, func(ctx context.Context) error {
			marks, err := v.db.marks(ctx, v.name)
			if err != nil {
				return err
			}
			for p := range end {
				if marks[p] < end[p] {
					return fmt.Errorf("its marks are %v, and the log ends at %v", marks, end)
				}
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("wait for the %s: %w", v.title, err)
		}
	}
	return end, nil
}

func (d *demo) showMarks(ctx context.Context) error {
	d.chapter("High-water marks", `
An applier's high-water mark is the last transaction that it has applied. It is stored in the table
waltz_high_water_marks, in the same SQL transaction as the rows. So an applier that is killed neither
skips nor repeats a transaction.`)

	end, err := d.settle(ctx)
	if err != nil {
		return err
	}

	heading := []string{""}
	for p := range partitions {
		heading = append(heading, fmt.Sprint("partition ", p))
	}
	rows := [][]string{heading, markRow("end of the log", end)}
	var wrong error
	for _, v := range d.views() {
		marks, err := v.db.marks(ctx, v.name)
		if err != nil {
			return err
		}
		rows = append(rows, markRow(v.title, marks))
		if !slices.Equal(marks, end) {
			wrong = errors.Join(wrong, fmt.Errorf("the marks of the %s differ from the end of the log", v.title))
		}
	}

	if err := d.table(rows); err != nil {
		return err
	}
	return wrong
}

func markRow(title string, ids []waltz.ID) []string {
	row := []string{title}
	for _, id := range ids {
		row = append(row, strconv.FormatInt(int64(id), 10))
	}
	return row
}

func (d *demo) showReports(ctx context.Context) error {
	d.chapter("The reports", `
The sinks have built ordinary tables from the same log, and keep the summary's GROUP BY up to date.
A transfer to another partition takes two transactions, TRANSFER_OUT and TRANSFER_IN. Amounts are in
minor units, and the balances add up to the deposits with which the accounts were opened.`)

	if err := d.showQuery(ctx, "summary", "kind", "currency", "transactions", "amount_minor"); err != nil {
		return err
	}
	fmt.Fprintln(d.out)
	return d.showQuery(ctx, "customer_balance", "account", "currency", "entries", "balance_minor")
}

// showQuery prints columns of a sink's table, in the order of the first one.
func (d *demo) showQuery(ctx context.Context, table string, columns ...string) error {
	query := fmt.Sprintf("SELECT %s FROM %s ORDER BY 1", strings.Join(columns, ", "), table)
	rows, err := sqltable.Strings(ctx, d.reports.conn, len(columns), query)
	if err != nil {
		return fmt.Errorf("%s: %w", query, err)
	}

	d.say("%s", query)
	return d.table(slices.Insert(rows, 0, columns))
}

func (d *demo) audit(ctx context.Context) (err error) {
	d.chapter("The audit", `
Each check computes the tables again from the whole log, and compares every row with the database.
The ledger also checks that no money was made or lost, and that no account was overdrawn.`)

	// A failed check does not stop the others, because their results help to find the cause.
	for _, l := range d.ledgers {
		d.say("ledger check, for the %s:", l.name)
		cmd := d.ledgerCommand("check", "--log", d.cluster.Address, "--db", l.db.address)
		err = errors.Join(err, d.check(ctx, cmd))
	}
	for _, s := range sinks {
		d.say("waltz sink verify %s:", s.file)
		cmd := d.waltzCommand("sink", "verify", s.file)
		err = errors.Join(err, d.check(ctx, cmd))
	}
	return err
}

func (d *demo) showStatus(ctx context.Context) error {
	d.chapter("The status", `
One command tells an operator whether the log, the views and the sinks are well. Its exit code is 0
only if they are, and a problem comes with its remedy.`)

	args := []string{"status", "--log", d.cluster.Address}
	for _, l := range d.ledgers {
		args = append(args, "--db", l.db.address)
	}
	for _, s := range sinks {
		args = append(args, "--sink", s.file)
	}

	// The server that was started again may need a moment to join, and a ledger to send its heartbeat.
	var status []byte
	err := process.Until(ctx, d.sinks.Alive, func(ctx context.Context) error {
		out, err := d.output(ctx, d.waltzCommand(args...))
		if ctx.Err() == nil { // an interrupted command has printed nothing
			status = out
		}
		return err
	})

	d.say("waltz status --log ... --db ... --sink ...:")
	d.quote(string(status))
	return err
}

// check runs a command, and prints its result even if it fails.
func (d *demo) check(ctx context.Context, cmd *exec.Cmd) error {
	out, err := d.output(ctx, cmd)
	d.quote(string(out))
	return err
}
