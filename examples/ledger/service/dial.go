package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// dialMax is how long Dial waits for a log that does not answer.
const dialMax = 30 * time.Second

// LogOptions say which log a ledger is in.
type LogOptions struct {
	Log        string // address: postgres://user@host/db, waltz://host:port,..., zk://host:port,.../path (zks:// with TLS) or file:///abs/dir; required
	Partitions int    // how many the log must have; 0: 1 for a new log, any number for an existing one
	MustExist  bool   // don't create a new log
	Logger     *slog.Logger
	Hooks      waltz.Hooks
	Schemes    []waltz.Scheme // replace the usual address schemes, for example to dial through a proxy
}

// Dial connects to a log. A log in a folder or in PostgreSQL runs inside this process.
func Dial(ctx context.Context, o LogOptions) (*waltz.Client, error) {
	node := embedded.Options{Logger: o.Logger}
	if o.MustExist {
		node.Mode = embedded.OpenExisting
	}
	ctx, cancel := context.WithTimeout(ctx, dialMax)
	defer cancel()
	inDatabase := pglog.Options{Existing: o.MustExist, Guest: o.MustExist, Logger: o.Logger}
	schemes := []waltz.Scheme{embedded.NewScheme(node), pglog.NewScheme(inDatabase), zk.Scheme, zk.TLSScheme(o.Log)}
	if o.Schemes != nil {
		schemes = o.Schemes
	}
	client, err := waltz.Dial(ctx, withPartitions(o.Log, o.Partitions), waltz.Options{Schemes: schemes, Logger: o.Logger, Hooks: o.Hooks})
	if errors.Is(err, waltz.ErrAddress) {
		return nil, fmt.Errorf("--log: %w", err)
	}
	if err != nil {
		return nil, err
	}
	if has := client.Partitions(); o.Partitions > 0 && has != o.Partitions {
		partitions := strconv.Itoa(has) + " partitions"
		if has == 1 {
			partitions = "1 partition"
		}
		err := fmt.Errorf("log %s has %s, not %d: the number can't be changed; leave out --partitions, or use another log", view.Redacted(o.Log), partitions, o.Partitions)
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}

// withPartitions adds the number of partitions to the address of a log that Dial can create.
func withPartitions(address string, n int) string {
	if n == 0 || !strings.HasPrefix(address, "file:") && !strings.HasPrefix(address, "postgres") {
		return address
	}
	place, query, _ := strings.Cut(address, "?")
	q, err := url.ParseQuery(query)
	if err != nil {
		return address // waltz.Dial returns a better error, without a password
	}
	q.Set("partitions", strconv.Itoa(n))
	return place + "?" + q.Encode()
}
