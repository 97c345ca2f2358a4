// Package logbench measures appends to a log, and reads from it.
package logbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/lab/bench/measure"
	"github.com/waltz-log/waltz/waltz"
)

// Log is the log to measure. All fields but Profile must be set.
type Log struct {
	Client     *waltz.Client
	Address    string    // of the log, to find the server's process
	Partitions int       // number of partitions to use, from partition 0 on
	Profile    string    // file for a CPU profile of this process
	Notes      io.Writer // is told what happens, and what can't be measured

	// Progress keeps a line up to date, until stop is called.
	Progress func(line func() string) (stop func())
}

// server returns the server's process, if that is another one on this machine.
func (l Log) server() bench.Processes {
	found := bench.Processes{}
	servers, ok := strings.CutPrefix(strings.ToLower(l.Address), "waltz://")
	if !ok {
		return found
	}
	servers, _, _ = strings.Cut(servers, "?")
	first, _, several := strings.Cut(servers, ",")
	switch pid, err := measure.Listener(first); {
	case errors.Is(err, measure.ErrNeedsLinux):
		fmt.Fprintln(l.Notes, "the CPU figures are without the servers:", err)
	case err != nil || several:
		fmt.Fprintln(l.Notes, "the CPU figures are without the servers: they can be measured only if there is one, on this machine")
	case pid != os.Getpid():
		found["server"] = pid
	}
	return found
}

// marks returns the high-water mark of each partition.
func (l Log) marks(ctx context.Context) ([]atomic.Int64, error) {
	all := make([]atomic.Int64, l.Partitions)
	for p := range all {
		mark, err := l.Client.HighWaterMark(ctx, waltz.Partition(p))
		if err != nil {
			return nil, err
		}
		all[p].Store(int64(mark))
	}
	return all, nil
}
