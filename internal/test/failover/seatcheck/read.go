package seatcheck

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Read returns the log and the table of a database, from one snapshot.
func Read(ctx context.Context, address string) (s State, err error) {
	const query = `SELECT
		ARRAY(SELECT records FROM waltz_log.frames ORDER BY first_id),
		(SELECT high_water_mark FROM waltz_high_water_marks WHERE name = 'seats'),
		(SELECT json_agg(seats) FROM seats)`
	var frames [][]byte
	if err := queryRow(ctx, address, query, nil, &frames, &s.Mark, &s.Table); err != nil {
		return s, err
	}
	for _, frame := range frames {
		if err := s.Log.addFrame(frame); err != nil {
			return s, err
		}
	}
	return s, nil
}

// FindSeat returns one of the seats that the table has. It is an error if there is none.
func FindSeat(ctx context.Context, address string, seats []string) (seat string, err error) {
	err = queryRow(ctx, address, "SELECT seat FROM seats WHERE seat = ANY($1)", []any{seats}, &seat)
	return seat, err
}

// WriterOf returns the SQL transaction that has written a seat's row.
func WriterOf(ctx context.Context, address, seat string) (xid string, err error) {
	err = queryRow(ctx, address, "SELECT xmin::text FROM seats WHERE seat = $1", []any{seat}, &xid)
	return xid, err
}

func queryRow(ctx context.Context, address, query string, args []any, into ...any) error {
	conn, err := pgx.Connect(ctx, address)
	if err != nil {
		return err
	}
	return errors.Join(conn.QueryRow(ctx, query, args...).Scan(into...), conn.Close(ctx))
}

// ParseExport reads the output of waltz log export.
func ParseExport(text string) (log Log, err error) {
	for line := range strings.Lines(text) {
		var transaction struct {
			ID   int `json:"transaction_id"`
			Data json.RawMessage
		}
		if err := json.Unmarshal([]byte(line), &transaction); err != nil {
			return nil, err
		}
		if err := log.add(transaction.ID, transaction.Data); err != nil {
			return nil, err
		}
	}
	return log, nil
}

// Offsets in a record, from the comment of package record.
const (
	checksumAt   = 4
	checkedFrom  = 8
	idAt         = 16
	dataLengthAt = 56
	headerSize   = 64
)

func (l *Log) addFrame(frame []byte) error {
	order := binary.LittleEndian
	for len(frame) > 0 {
		if len(frame) < headerSize || int(order.Uint32(frame)) > len(frame) {
			return fmt.Errorf("record %d is cut off", len(*l))
		}
		record := frame[:max(headerSize, order.Uint32(frame))]
		frame = frame[len(record):]
		if order.Uint32(record[checksumAt:]) != crc32.Checksum(record[checkedFrom:], crc32.MakeTable(crc32.Castagnoli)) {
			return fmt.Errorf("record %d has a wrong checksum", len(*l))
		}
		data := record[len(record)-int(order.Uint32(record[dataLengthAt:])):]
		if err := l.add(int(order.Uint64(record[idAt:])), data); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) add(id int, data []byte) error {
	if id != len(*l) {
		return fmt.Errorf("transaction %d follows %d", id, len(*l)-1)
	}
	var booking Booking
	_ = json.Unmarshal(data, &booking) // it stays zero for Waltz's own records
	*l = append(*l, booking)
	return nil
}
