package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/registry"
	"github.com/waltz-log/waltz/applier/service/internal/shape"
	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// The table waltz_service_records has the record of each service, as package registry describes it. A start changes
// it only while it has locked all high-water marks, and each batch reads it after it has locked its own. So no
// instance applies a batch by an old record.
const (
	recordsTable = "waltz_service_records"
	selectRecord = `SELECT record FROM waltz_service_records WHERE service = ?`
	lockRecord   = `UPDATE waltz_service_records SET record = record WHERE service = ?`
	updateRecord = `UPDATE waltz_service_records SET record = ? WHERE service = ?`
	insertRecord = `INSERT INTO waltz_service_records (record, service) VALUES (?, ?)`
	lockMarks    = `UPDATE waltz_high_water_marks SET epoch = epoch WHERE name = ?`
)

func createRecords(d sqltable.Dialect) string {
	if d == sqltable.MySQL {
		return `CREATE TABLE IF NOT EXISTS waltz_service_records (service VARCHAR(64) PRIMARY KEY, record LONGTEXT NOT NULL)` + d.TableOptions()
	}
	return `CREATE TABLE IF NOT EXISTS waltz_service_records (service VARCHAR(64) PRIMARY KEY, record TEXT NOT NULL)`
}

// selectForBatch returns the query for the record and the row of a mark.
func selectForBatch(d sqltable.Dialect) string {
	return d.Placeholders(`SELECT coalesce((SELECT record FROM waltz_service_records WHERE service = ?), ''), high_water_mark, applied, epoch
		FROM waltz_high_water_marks WHERE name = ? AND version = 1 AND ` + d.Quote("partition") + ` = ?`)
}

// record is the record as this instance has last read it.
type record struct {
	program *registry.Program
	kept    bool   // the database has a record
	query   string // see selectForBatch

	mu     sync.Mutex
	text   string
	parsed *registry.Record // nil: none
}

// readRecord returns "" if the service has none.
func (s *Service) readRecord(ctx context.Context, from SQL) (text string, _ error) {
	err := from.QueryRow(ctx, s.dialect.Placeholders(selectRecord), s.name).Scan(&text)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return "", fmt.Errorf("read %s: %w", recordsTable, err)
	}
	return text, nil
}

// pass records that a batch goes into the tables, or returns why it must not. It also returns the row of the batch's mark.
func (s *Service) pass(ctx context.Context, tx View, batch []*decoded) (w *watch, now standing, _ error) {
	if !s.record.kept {
		return nil, now, nil
	}
	var text string
	err := tx.sql.QueryRow(ctx, s.record.query, s.name, s.name, int64(batch[0].c.Partition)).Scan(&text, (*int64)(&now.mark), &now.applied, &now.epoch)
	if err != nil {
		return nil, now, fmt.Errorf("read %s: %w", recordsTable, err)
	}
	all := s.seen(batch)
	err = s.amend(ctx, tx, text, func(p *registry.Passage) error {
		p.Declare()
		for _, seen := range all {
			if err := p.Pass(seen); err != nil {
				return err
			}
		}
		if w = nil; len(p.Watched) > 0 {
			w = &watch{tables: p.Watched, named: map[waltz.Header][]string{}}
		}
		return nil
	})
	return w, now, err
}

// seen returns what the transactions of each kind have.
func (s *Service) seen(batch []*decoded) (all []*registry.Seen) {
	type kindSeen struct {
		registry.Seen
		found shape.Found
		whole bool // one has all fields of this program
	}
	kinds := map[waltz.Header]*kindSeen{}
	for _, d := range batch {
		k := kinds[d.c.Header]
		if k == nil {
			k = &kindSeen{Seen: registry.Seen{Header: d.c.Header, Partition: d.c.Partition, Own: waltz.None}}
			k.Has = func(field int) bool { return k.whole || k.found.Has(field) }
			kinds[d.c.Header], all = k, append(all, &k.Seen)
		}
		if d.kind == nil {
			continue
		}
		k.found.Add(&d.found)
		k.Unknown = k.found.Unknown
		if k.Own == waltz.None && s.partitions > 1 && len(d.entities)+len(d.writes) > 0 && s.signature.own(&d.c) {
			k.Own = d.c.ID
		}
		if !d.kind.json {
			same := d.c.Took(d.kind.fields)
			k.whole, k.Unsure = k.whole || same, k.Unsure || !same && !s.signature.own(&d.c)
		}
	}
	return all
}

// amend calls change with the record that was read. If that changes it, amend locks it, calls change again, and stores the result.
func (s *Service) amend(ctx context.Context, tx View, text string, change func(*registry.Passage) error) error {
	p, err := s.passage(text, change)
	if err != nil || !p.Changed {
		return err
	}
	if err := tx.sql.Exec(ctx, s.dialect.Placeholders(lockRecord), s.name); err != nil {
		return err
	}
	if text, err = s.readRecord(ctx, tx.sql); err != nil {
		return err
	}
	if p, err = s.passage(text, change); err != nil || !p.Changed {
		return err
	}
	for _, text := range p.Warnings {
		s.logger.Warn(text)
	}
	return tx.sql.Exec(ctx, s.dialect.Placeholders(updateRecord), p.Record.String(), s.name)
}

// passage calls change. A record that has changed belongs to the caller.
func (s *Service) passage(text string, change func(*registry.Passage) error) (_ *registry.Passage, err error) {
	r := &s.record
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.parsed == nil || r.text != text {
		if r.parsed, err = registry.Parse(text); err != nil {
			return nil, applier.WithClass(applier.ClassConfiguration, err)
		}
		r.text = text
	}
	p := &registry.Passage{Record: r.parsed, Program: r.program}
	err = change(p)
	if p.Changed {
		r.parsed = nil
	}
	return p, applier.WithClass(applier.ClassConfiguration, err)
}

// watch finds out whether the SQL of a kind uses a new table. If it does, older versions must not apply that kind.
type watch struct {
	tables, named map[waltz.Header][]string
}

// view returns the handle for the SQL of a kind. w may be nil.
func (w *watch) view(tx View, h waltz.Header) View {
	if w != nil && len(w.tables[h]) > 0 {
		tx.sql = watched{tx.sql, w, h}
	}
	return tx
}

type watched struct {
	SQL
	*watch
	header waltz.Header
}

func (w watched) note(uses func(table string) bool) {
	for _, table := range w.tables[w.header] {
		if !slices.Contains(w.named[w.header], table) && uses(table) {
			w.named[w.header] = append(w.named[w.header], table)
		}
	}
}

func (w watched) noteIn(query string) {
	w.note(func(table string) bool {
		return slices.Contains(strings.FieldsFunc(strings.ToLower(query), endsName), table)
	})
}

func (w watched) Exec(ctx context.Context, query string, args ...any) error {
	w.noteIn(query)
	return w.SQL.Exec(ctx, query, args...)
}

func (w watched) QueryRow(ctx context.Context, query string, args ...any) Row {
	w.noteIn(query)
	return w.SQL.QueryRow(ctx, query, args...)
}

func (w watched) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	w.noteIn(query)
	return w.SQL.Query(ctx, query, args...)
}

func (w watched) Native() any {
	w.note(func(string) bool { return true })
	return w.SQL.Native()
}

func (s *Service) noteWatched(ctx context.Context, tx View, w *watch) error {
	if w == nil || len(w.named) == 0 {
		return nil
	}
	text, err := s.readRecord(ctx, tx.sql)
	if err != nil {
		return err
	}
	return s.amend(ctx, tx, text, func(p *registry.Passage) error {
		for h, tables := range w.named {
			for _, table := range tables {
				p.Wrote(h, table)
			}
		}
		return nil
	})
}
