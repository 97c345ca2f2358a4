package sinks

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/sinks/internal/propose"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

// Limits of the sample for a proposal. Of a larger log, it has pieces from the beginning to the end
// of each partition.
const (
	sampleMax      = 20_000
	sampleBytesMax = 16 << 20
	samplePieces   = 10
	// searchMax is how long a log with changes of rows is searched for tables that the sample lacks.
	searchMax = 20 * time.Second
)

// ProposeOptions say what a proposed sink file has.
type ProposeOptions struct {
	// Log and DB are written into the file. They must not have secrets, but can have references
	// such as ${env:DB_URL}.
	Log, DB string
	// Real keeps the values of the log's transactions in the file's test. By default, those that
	// can be about people are replaced.
	Real bool
	// Warnings gets a line for each guess that the user must check, and for what is left to the user.
	// The file has them as comments, too. It may be nil.
	Warnings io.Writer
}

// Propose returns a sink file for a log, with comments and a test. It looks at some transactions
// to find out which kinds and fields they have, and proposes the table that says most about them: for
// a ledger, the balance of each account.
func Propose(ctx context.Context, client *waltz.Client, o ProposeOptions) ([]byte, error) {
	ends, err := logscan.Ends(ctx, client)
	if err != nil {
		return nil, err
	}
	sample, whole, err := sampleOf(ctx, client, ends)
	if err != nil {
		return nil, err
	}
	if len(sample) == 0 {
		return nil, errors.New("the log is empty: append some transactions first, so that there is something to propose a table for")
	}
	options := propose.Options{Names: declaredKinds(ctx, client)}
	if !whole {
		unread := false
		options.Rest = func(yield func(waltz.Committed) bool) { unread = !searchLog(ctx, client, ends, yield) }
		options.Unread = func() bool { return unread }
	}
	return proposeFor(ctx, sample, options, o)
}

// searchLog reads a log for a limited time, and reports whether it has reached the ends.
func searchLog(ctx context.Context, client *waltz.Client, ends []waltz.ID, yield func(waltz.Committed) bool) bool {
	limit := searchMax
	if deadline, has := ctx.Deadline(); has {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for p, end := range ends {
		if end < 0 {
			continue
		}
		for c, err := range client.Read(ctx, waltz.Partition(p), 0, end) {
			if err != nil || !yield(c) {
				return false
			}
		}
	}
	return true
}

// trySample returns an error if the rules of a file can't read a transaction.
func trySample(text []byte, sample []waltz.Committed) error {
	s, err := Parse("proposal.yaml", text, Options{})
	if err != nil {
		return err
	}
	e := s.spec.rules.Evaluator()
	for _, c := range sample {
		changes, err := e.Changes(rules.Transaction{Header: int32(c.Header), Data: c.Data})
		for _, change := range changes {
			err = cmp.Or(err, change.Err)
		}
		if failure, is := errors.AsType[*rules.Error](err); is {
			_, reason := failure.FaultCode() // it has no values
			return fmt.Errorf("transaction %d of partition %d: %s", c.ID, c.Partition, reason)
		}
	}
	return nil
}

func proposeFor(ctx context.Context, sample []waltz.Committed, options propose.Options, o ProposeOptions) ([]byte, error) {
	options.Log = o.Log
	options.DB = o.DB
	options.Real = o.Real
	options.Try = func(file []byte) error { return trySample(file, sample) }
	options.Warn = func(text string) {
		if o.Warnings != nil {
			fmt.Fprintln(o.Warnings, "warning:", text)
		}
	}
	return propose.File(sample, options, func(file []byte, table string) ([]propose.Row, error) { return firstResult(ctx, file, table) })
}

// piece is a range of transactions of a partition.
type piece struct {
	partition   waltz.Partition
	first, last waltz.ID
}

// sampleOf returns transactions from all over a log, and whether it has read all of them.
func sampleOf(ctx context.Context, client *waltz.Client, ends []waltz.ID) (sample []waltz.Committed, whole bool, err error) {
	var unread waltz.ID
	for _, end := range ends {
		unread += end + 1
	}
	pieces, room := piecesOf(ends), sampleBytesMax
	for i, p := range pieces {
		if room <= 0 {
			break
		}
		keep := room - room/(len(pieces)-i) // for the other pieces
		for c, err := range client.Read(ctx, p.partition, p.first, p.last) {
			if errors.Is(err, waltz.ErrTrimmed) { // the other pieces will do
				break
			}
			if err != nil {
				return nil, false, err
			}
			unread--
			if c.Header == reaction.Header || c.Header == fence.Header || c.Header == horizon.Header {
				continue
			}
			c.Data = bytes.Clone(c.Data) // or it would keep its whole message in memory
			if sample, room = append(sample, c), room-len(c.Data); room <= keep {
				break
			}
		}
	}
	return sample, unread == 0, nil
}

// piecesOf chooses what to read of partitions with these high-water marks.
func piecesOf(ends []waltz.ID) (all []piece) {
	var total waltz.ID
	for _, end := range ends {
		total += end + 1
	}
	for p, end := range ends {
		size := end + 1
		share := size
		if total > sampleMax {
			share = min(size, 1+waltz.ID(float64(size)/float64(total)*sampleMax))
		}
		n := min(samplePieces, (share+99)/100)
		for i := range n {
			// The first piece begins with the partition, and the last one ends with it.
			first := share*i/n + (size-share)*i/max(n-1, 1)
			all = append(all, piece{waltz.Partition(p), first, first + share*(i+1)/n - share*i/n - 1})
		}
	}
	return all
}

// firstResult applies the transactions of a file's first test, and returns the rows of a table.
func firstResult(ctx context.Context, text []byte, table string) (all []propose.Row, err error) {
	s, err := Parse("proposal.yaml", text, Options{})
	if err != nil {
		return nil, fmt.Errorf("no table could be proposed, because the file would have mistakes:\n%w", err)
	}
	dir, err := os.MkdirTemp("", "waltz-sink-init-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	t := &tester{sink: s.spec, test: &s.spec.file.Tests[0], dir: dir}
	if err := t.prepare(ctx); err != nil {
		return nil, err
	}
	on := t.on(t.empty)
	if err := t.apply(ctx, on, func() int { return 1 }, nil); err != nil {
		return nil, err
	}
	rows, err := on.Rows(ctx, table)
	if err != nil {
		return nil, err
	}
	for _, cells := range rows.Rows {
		row := make(propose.Row, len(cells))
		for i, c := range cells {
			row[i] = [2]string{rows.Columns[i], c.Text}
		}
		all = append(all, row)
	}
	return all, nil
}
