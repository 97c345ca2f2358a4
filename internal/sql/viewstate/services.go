package viewstate

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Metadata returns the deploy metadata of a service, or "" if it has none.
func (s Store) Metadata(ctx context.Context, service string) (string, error) {
	var text string
	err := s.each(ctx, MetadataTable, `SELECT record FROM waltz_service_records WHERE service = ?`, []any{service}, []any{&text}, nil)
	return text, err
}

// RefreshMetadata is like [Store.Metadata], for a caller that has read the metadata before. The database sends
// the metadata only if it differs from known.
func (s Store) RefreshMetadata(ctx context.Context, service, known string) (string, error) {
	hash := []string{
		sqldialect.SQLite:     `''`, // it has no hash function, and no network
		sqldialect.MySQL:      `sha2(record, 256)`,
		sqldialect.PostgreSQL: `encode(sha256(convert_to(record, 'UTF8')), 'hex')`,
	}[s.dialect]
	query := `SELECT CASE WHEN ` + hash + ` = ? THEN NULL ELSE record END FROM waltz_service_records WHERE service = ?`

	changed := sql.NullString{Valid: true} // stays so without a row
	err := s.each(ctx, MetadataTable, query, []any{fmt.Sprintf("%x", sha256.Sum256([]byte(known))), service}, []any{&changed}, nil)
	if !changed.Valid {
		return known, err
	}
	return changed.String, err
}

// AllMetadata returns the deploy metadata of all services, by name.
func (s Store) AllMetadata(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	var service, text string
	err := s.each(ctx, MetadataTable, `SELECT service, record FROM waltz_service_records`, nil, []any{&service, &text}, func() {
		all[service] = text
	})
	return all, err
}

// LockMetadata locks the deploy metadata of a service. The caller has locked a high-water mark.
func (s Store) LockMetadata(ctx context.Context, service string) error {
	return s.exec(ctx, MetadataTable, `UPDATE waltz_service_records SET record = record WHERE service = ?`, service)
}

// HoldMetadata is like [Store.LockMetadata], but writes nothing.
func (s Store) HoldMetadata(ctx context.Context, service string) error {
	if s.dialect == sqldialect.SQLite { // it has one writer at a time
		return nil
	}
	return s.exec(ctx, MetadataTable, `SELECT 1 FROM waltz_service_records WHERE service = ? FOR UPDATE`, service)
}

// InsertMetadata stores the first deploy metadata of a service.
func (s Store) InsertMetadata(ctx context.Context, service, text string) error {
	return s.exec(ctx, MetadataTable, `INSERT INTO waltz_service_records (record, service) VALUES (?, ?)`, text, service)
}

// UpdateMetadata replaces the deploy metadata of a service.
func (s Store) UpdateMetadata(ctx context.Context, service, text string) error {
	return s.exec(ctx, MetadataTable, `UPDATE waltz_service_records SET record = ? WHERE service = ?`, text, service)
}

// Batch is what a batch of a service reads after it has moved its high-water mark.
type Batch struct {
	Metadata      string // "" if the service has none
	HighWaterMark txn.ID
	Applied       int64
	Epoch         int64
}

// Batch returns the deploy metadata of a service and the mark of one partition, with one query.
func (s Store) Batch(ctx context.Context, service string, p txn.Partition) (Batch, error) {
	const query = `SELECT coalesce((SELECT record FROM waltz_service_records WHERE service = ?), ''), high_water_mark, applied, epoch
		FROM waltz_high_water_marks WHERE name = ? AND version = 1 AND {partition} = ?`
	var b Batch
	found := false
	into := []any{&b.Metadata, (*int64)(&b.HighWaterMark), &b.Applied, &b.Epoch}
	err := s.each(ctx, MetadataTable, query, []any{service, service, int64(p)}, into, func() { found = true })
	if err == nil && !found {
		err = fmt.Errorf("read %s: the row of service %s, partition %d is missing: %w", MarksTable, service, p, sql.ErrNoRows)
	}
	return b, err
}

// Statements returns the statements of Options.Tables that were executed, in their order, for each
// service that has some.
func (s Store) Statements(ctx context.Context) (map[string][]string, error) {
	return s.lists(ctx, StatementsTable, `SELECT service, statement FROM waltz_service_tables ORDER BY number`)
}

// AddStatement records that a statement was executed. The first has the number 0.
func (s Store) AddStatement(ctx context.Context, service string, number int, statement string) error {
	const insert = `INSERT INTO waltz_service_tables (service, number, statement) VALUES (?, ?, ?)`
	return s.exec(ctx, StatementsTable, insert, service, number, statement)
}

// Kinds returns the names of the kinds that each service with statements has ever declared. Instances
// of releases without deploy metadata end when they find one there that they lack.
func (s Store) Kinds(ctx context.Context) (map[string][]string, error) {
	return s.lists(ctx, KindsTable, `SELECT service, kind FROM waltz_service_kinds`)
}

// AddKind records that a service has declared a kind.
func (s Store) AddKind(ctx context.Context, service, kind string) error {
	return s.exec(ctx, KindsTable, `INSERT INTO waltz_service_kinds (service, kind) VALUES (?, ?)`, service, kind)
}

// lists returns the second column of a query, by the first.
func (s Store) lists(ctx context.Context, table, query string) (map[string][]string, error) {
	all := map[string][]string{}
	var key, value string
	err := s.each(ctx, table, query, nil, []any{&key, &value}, func() { all[key] = append(all[key], value) })
	return all, err
}
