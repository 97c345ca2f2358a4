package viewstate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// ReportsPrefix begins the names of all tables and indexes for the reports of a service. They are stored
// like the materialized views of a sink: see package upkeep.
func ReportsPrefix(service string) string {
	return fmt.Sprintf("waltz_%x", sha256.Sum256(fmt.Appendln(nil, service, "service")))[:16]
}

// Reports reads and changes the tables that a service has for its reports, beside those of package
// upkeep. They exist only while the service has reports.
//
//	PREFIX_instances  a lease for each running instance that has reports
//	PREFIX_names      the SQL views of the reports
//	PREFIX_marks      for each partition: the stamp of the stored plan, and how far the reports are
type Reports struct {
	Store
	service string

	InstancesTable, NamesTable, MarksTable string
}

// Reports returns the store for the reports of a service.
func (s Store) Reports(service string) Reports {
	prefix := ReportsPrefix(service)
	return Reports{Store: s, service: service, InstancesTable: prefix + "_instances", NamesTable: prefix + "_names", MarksTable: prefix + "_marks"}
}

// Tables returns the names of the tables, in the order of their creation.
func (r Reports) Tables() []string { return []string{r.InstancesTable, r.NamesTable, r.MarksTable} }

// Create returns the statements that create the tables, unless they exist.
func (r Reports) Create() []string {
	all := []string{
		"id varchar(32) PRIMARY KEY, program varchar(32) NOT NULL, started bigint NOT NULL, seen bigint NOT NULL",
		"name varchar(64) PRIMARY KEY, digest varchar(64) NOT NULL",
		"part int PRIMARY KEY, stamp varchar(32) NOT NULL, high_water_mark bigint NOT NULL, epoch bigint NOT NULL, " +
			"applied bigint NOT NULL, open_letters bigint NOT NULL",
	}
	for i, table := range r.Tables() {
		all[i] = fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s)", table, all[i])
		if r.dialect == sqldialect.MySQL {
			all[i] += r.dialect.TableOptions()
		}
	}
	return all
}

// Progress has the columns of a high-water mark that show whether tables were written. Every release
// changes them in the same way. A batch adds its transactions to Applied. A retry of dead letters
// raises Epoch, and lowers Open.
type Progress struct {
	HighWaterMark        txn.ID
	Epoch, Applied, Open int64
}

// SameRows reports whether the tables have not been written between two states of a partition. A new
// lease and an operator's request raise the epoch, too. They are no retry if no dead letter has come or gone.
func (p Progress) SameRows(later Progress) bool {
	sameLetters := p.HighWaterMark == later.HighWaterMark && p.Open == later.Open
	return p.Applied == later.Applied && (p.Epoch == later.Epoch || sameLetters)
}

// sameRows is [Progress.SameRows] for the rows r and m.
const sameRows = `r.applied = m.applied AND (r.epoch = m.epoch OR r.high_water_mark = m.high_water_mark AND r.open_letters = m.open_letters)`

// ReportsMark says how far the reports of a service are in one partition.
type ReportsMark struct {
	Stamp   string // of the stored plan; "" if there is none
	Reports Progress
	Tables  Progress
}

// joined returns FROM for the marks of the reports as r, and for those of the tables as m.
func (r Reports) joined() string {
	return fmt.Sprintf(" FROM %s AS r JOIN waltz_high_water_marks AS m ON m.name = %s AND m.version = 1 AND m.%s = r.part",
		r.MarksTable, r.dialect.QuoteText(r.service), r.dialect.Quote("partition"))
}

// Outdated returns a query that has a row for each partition whose tables have changes that the reports
// lack. Its columns are a reason with the partition, and the number 1.
func (r Reports) Outdated(reason string) string {
	text := r.dialect.QuoteText(reason + ", in partition ")
	if r.dialect == sqldialect.MySQL {
		text = "concat(" + text + ", r.part)"
	} else {
		text += " || r.part"
	}
	return "SELECT " + text + ", 1" + r.joined() + " WHERE NOT (" + sameRows + ")"
}

// ReportsSummary sums up the marks of all partitions. It is empty before the first [Reports.Align].
type ReportsSummary struct {
	Stamp    string
	Aligned  int // partitions whose reports have the same [Progress] as their tables
	Outdated int // partitions whose tables have changes that the reports lack
}

// Summary reads one row, however many partitions there are.
func (r Reports) Summary(ctx context.Context) (s ReportsSummary, err error) {
	const aligned = "(r.high_water_mark, r.epoch, r.applied, r.open_letters) = (m.high_water_mark, m.epoch, m.applied, m.open_letters)"
	const columns = "coalesce(max(r.stamp), ''), count(CASE WHEN " + aligned + " THEN 1 END), count(CASE WHEN NOT (" + sameRows + ") THEN 1 END)"
	err = r.each(ctx, r.MarksTable, "SELECT "+columns+r.joined(), nil, []any{&s.Stamp, &s.Aligned, &s.Outdated}, func() {})
	return s, err
}

// Mark returns the mark of one partition, or the zero value.
func (r Reports) Mark(ctx context.Context, p txn.Partition) (m ReportsMark, err error) {
	const columns = "r.stamp, r.high_water_mark, r.epoch, r.applied, r.open_letters, m.high_water_mark, m.epoch, m.applied, m.open_letters"
	into := []any{&m.Stamp}
	for _, p := range []*Progress{&m.Reports, &m.Tables} {
		into = append(into, (*int64)(&p.HighWaterMark), &p.Epoch, &p.Applied, &p.Open)
	}

	err = r.each(ctx, r.MarksTable, "SELECT "+columns+r.joined()+" WHERE r.part = ?", []any{int64(p)}, into, func() {})
	return m, err
}

// Advance stores how far the reports are in a partition. The caller has locked its high-water mark.
func (r Reports) Advance(ctx context.Context, p txn.Partition, to Progress) error {
	update := "UPDATE " + r.MarksTable + " SET high_water_mark = ?, epoch = ?, applied = ?, open_letters = ? WHERE part = ?"
	return r.exec(ctx, r.MarksTable, update, int64(to.HighWaterMark), to.Epoch, to.Applied, to.Open, int64(p))
}

// Align stores a stamp, and that the reports are as far as the tables. The caller has locked all
// high-water marks.
func (r Reports) Align(ctx context.Context, stamp string) error {
	if err := r.exec(ctx, r.MarksTable, "DELETE FROM "+r.MarksTable); err != nil {
		return err
	}
	insert := fmt.Sprintf(`INSERT INTO %s (part, stamp, high_water_mark, epoch, applied, open_letters)
		SELECT {partition}, %s, high_water_mark, epoch, applied, open_letters FROM waltz_high_water_marks`, r.MarksTable, r.dialect.QuoteText(stamp))
	return r.exec(ctx, r.MarksTable, insert+ofView(r.dialect, Service(r.service)))
}

// SetStamp stores the stamp of the stored plan. The caller has locked all high-water marks.
func (r Reports) SetStamp(ctx context.Context, stamp string) error {
	return r.exec(ctx, r.MarksTable, "UPDATE "+r.MarksTable+" SET stamp = ?", stamp)
}

// HasStamp returns an SQL condition that is true while the stored plan has a stamp.
func (r Reports) HasStamp(stamp string) string {
	return fmt.Sprintf("(SELECT coalesce(max(stamp), '') FROM %s) = %s", r.MarksTable, r.dialect.QuoteText(stamp))
}

// ReportsLease is the time after which an instance that has not renewed its lease is taken for dead.
const ReportsLease = 20 * time.Second

// Renew takes or renews the lease of an instance. program identifies its reports.
func (r Reports) Renew(ctx context.Context, instance, program string) error {
	now := r.dialect.Now()
	return r.lease(ctx, instance, program, now, fmt.Sprintf("coalesce(nullif(%s.started, 0), %s)", r.InstancesTable, now))
}

// StandBy is like [Reports.Renew], but the instance counts as the first to have started. The next Renew is its start.
func (r Reports) StandBy(ctx context.Context, instance, program string) error {
	return r.lease(ctx, instance, program, "0", "0")
}

// lease stores a lease. first and later are the expressions for the start of a new and of an existing one.
func (r Reports) lease(ctx context.Context, instance, program, first, later string) error {
	const format = "INSERT INTO %s (id, program, started, seen) VALUES (?, ?, %s, %s) %s started = %s, seen = %[3]s"
	upsert := fmt.Sprintf(format, r.InstancesTable, first, r.dialect.Now(), r.dialect.OrUpdate("id"), later)
	return r.exec(ctx, r.InstancesTable, upsert, instance, program)
}

// alive is the condition for a lease that has not run out. One from the future was renewed while the
// clock was wrong.
func (r Reports) alive() string {
	return fmt.Sprintf("abs(%s - seen) < %d", r.dialect.Now(), ReportsLease.Milliseconds())
}

// Release ends the lease of an instance, and deletes those that have run out.
func (r Reports) Release(ctx context.Context, instance string) error {
	return r.exec(ctx, r.InstancesTable, "DELETE FROM "+r.InstancesTable+" WHERE id = ? OR NOT "+r.alive(), instance)
}

// Programs returns the programs of the instances that have a lease, the latest start first.
func (r Reports) Programs(ctx context.Context) (all []string, _ error) {
	var program string
	query := "SELECT program FROM " + r.InstancesTable + " WHERE " + r.alive() + " GROUP BY program ORDER BY max(started) DESC, program"
	err := r.each(ctx, r.InstancesTable, query, nil, []any{&program}, func() { all = append(all, program) })
	return all, err
}

// Views returns a digest of each SQL view that belongs to the reports, by its name. The digest is ""
// while the view is being changed.
func (r Reports) Views(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	var name, digest string
	err := r.each(ctx, r.NamesTable, "SELECT name, digest FROM "+r.NamesTable, nil, []any{&name, &digest}, func() { all[name] = digest })
	return all, err
}

// SetView returns the statement that stores an entry of [Reports.Views].
func (r Reports) SetView(name, digest string) string {
	const upsert = "INSERT INTO %s (name, digest) VALUES (%s, %s) %s digest = %[3]s"
	return fmt.Sprintf(upsert, r.NamesTable, r.dialect.QuoteText(name), r.dialect.QuoteText(digest), r.dialect.OrUpdate("name"))
}

// ForgetView returns the statement that deletes an entry of [Reports.Views].
func (r Reports) ForgetView(name string) string {
	return "DELETE FROM " + r.NamesTable + " WHERE name = " + r.dialect.QuoteText(name)
}
