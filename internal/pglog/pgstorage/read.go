package pgstorage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// readBytesMax limits a read of several records.
const readBytesMax = 4 << 20

// Read returns verified records from first up to last: at least one, and more if they fit into
// bytesMax. It ends before damage. If first is damaged or missing, the error is a *[record.CorruptError].
func (s *Storage) Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	return s.read(ctx, request{partition: p, first: first, last: last, bytesMax: bytesMax, withData: true})
}

// ReadWithoutData is like Read, but omits the data. That of large records does not leave the database.
func (s *Storage) ReadWithoutData(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	return s.read(ctx, request{partition: p, first: first, last: last, bytesMax: bytesMax})
}

type request struct {
	partition   txn.Partition
	first, last txn.ID
	bytesMax    int
	withData    bool
}

const readQuery = `SELECT s.start_id, s.last_id, coalesce(f.first_id, 0), f.bytes FROM {schema}.replica_state($1::integer) s,
	{schema}.read_frames($1::integer, CASE WHEN $2::bigint >= s.start_id THEN $2::bigint END, least($3::bigint, s.last_id), $4::bigint, $5::boolean) f`

func (s *Storage) read(ctx context.Context, q request) (record.Frame, error) {
	q.bytesMax = min(max(q.bytesMax, 0), readBytesMax)
	q.last = min(q.last, q.first+txn.ID(q.bytesMax/record.HeaderSize))
	var start, end, id txn.ID
	var rows []byte
	limit := q.bytesMax + 2*rowBytesMax // the first and the last row may have other records, too
	if err := s.query(ctx, q.partition, readQuery, []any{int64(q.first), int64(q.last), limit, q.withData}, &start, &end, &id, &rows); err != nil {
		return nil, err
	}
	if q.first >= 0 && q.first < start {
		return nil, &session.TrimmedError{Partition: q.partition, Start: start}
	}
	if q.first < 0 || q.first > min(q.last, end) {
		return nil, fmt.Errorf("read transactions %d to %d of partition %d: the database has %d to %d", q.first, q.last, q.partition, start, end)
	}
	f, err := q.extract(rows, id)
	if len(f) == 0 {
		return nil, fmt.Errorf("partition %d is damaged at transaction %d: table %s.frames: %w", q.partition, q.first, s.db.Schema(), err)
	}
	return f, nil
}

// extract returns the requested records of rows that begin with the record id, up to the first error.
func (q request) extract(rows []byte, id txn.ID) (f record.Frame, _ error) {
	for ; id < q.first && len(rows) >= record.HeaderSize; id++ { // unverified, so that their damage hides no other record
		rows = rows[min(binary.LittleEndian.Uint32(rows), uint32(len(rows))):]
	}
	rest := rows
	for id = q.first; id <= q.last; id++ {
		rec, size, err := record.Decode(rest)
		if err != nil {
			return f, err
		}
		if rec.ID != id || rec.Partition != q.partition || q.withData && rec.DataLeftOut {
			return f, &record.CorruptError{Reason: "the record is missing"}
		}
		before := len(f)
		if q.withData {
			f = rows[:before+size]
		} else {
			f = record.AppendWithoutData(f, &rec)
		}
		if before > 0 && len(f) > q.bytesMax {
			return f[:before], nil
		}
		rest = rest[size:]
	}
	return f, nil
}

// Sum returns the XXH3-128 of the records first to last.
func (s *Storage) Sum(ctx context.Context, p txn.Partition, first, last txn.ID) ([16]byte, error) {
	hash := xxh3.New()
	for first <= last {
		f, err := s.Read(ctx, p, first, last, readBytesMax)
		if err != nil {
			return [16]byte{}, err
		}
		_, _ = hash.Write(f) // never fails
		for range f.Trusted() {
			first++
		}
	}
	return hash.Sum128().Bytes(), nil
}

const atQuery = `SELECT greatest(f.first_id + 1, s.start_id), coalesce(f.last_id, s.start_id - 1)
	FROM {schema}.replica_state($1::integer) s, {schema}.find_frame($1::integer, s.start_id, s.last_id, $2::bigint, NULL) f`

// At returns the first ID from the local start on whose timestamp is t or later, or else the last ID + 1.
func (s *Storage) At(ctx context.Context, p txn.Partition, t txn.Timestamp) (txn.ID, error) {
	var next, last txn.ID
	if err := s.query(ctx, p, atQuery, []any{int64(t)}, &next, &last); err != nil {
		return txn.None, err
	}
	for next <= last {
		f, err := s.Read(ctx, p, next, last, rowBytesMax)
		if trimmed, ok := errors.AsType[*session.TrimmedError](err); ok {
			next = trimmed.Start
		} else if err != nil {
			return txn.None, err
		}
		for rec := range f.Trusted() {
			if rec.Time >= t {
				return rec.ID, nil
			}
			next++
		}
	}
	return next, nil
}

const suffixQuery = `SELECT coalesce(f.last_id + 1, s.start_id)
	FROM {schema}.replica_state($1::integer) s, {schema}.find_frame($1::integer, s.start_id, s.last_id, NULL, s.end_offset - $2::bigint) f`

// Suffix returns the ID from which the records have at least so many bytes, and at most a row more.
// If all records are smaller, it returns the local start.
func (s *Storage) Suffix(ctx context.Context, p txn.Partition, bytes int64) (id txn.ID, err error) {
	err = s.query(ctx, p, suffixQuery, []any{bytes}, &id)
	return id, err
}

// Size returns the bytes of a partition's records from the local start on, exact to a row.
func (s *Storage) Size(ctx context.Context, p txn.Partition) (bytes int64, err error) {
	err = s.query(ctx, p, `SELECT end_offset - start_offset FROM {schema}.replica_state($1::integer)`, nil, &bytes)
	return bytes, err
}

// query scans the one row that a query has for a replica. The partition is its first parameter.
func (s *Storage) query(ctx context.Context, p txn.Partition, query string, args []any, results ...any) error {
	select {
	case s.readers <- struct{}{}:
		defer func() { <-s.readers }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := s.db.Pool().QueryRow(ctx, s.db.SQL(query), append([]any{int32(p)}, args...)...).Scan(results...)
	if errors.Is(err, pgx.ErrNoRows) {
		err = session.ErrNoReplica
	}
	if err != nil {
		return fmt.Errorf("read partition %d: %w", p, err)
	}
	return nil
}
