package embedded

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/backup/archiver"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// Scheme lets waltz.Dial open an embedded log with an address such as
// file:///var/lib/ledger. The path is the log's folder. If there is no log, it is
// created. The log is closed together with the client.
//
// With ?partitions=N, a new log gets N partitions. An existing log must have N.
// With ?listen=127.0.0.1:7171, other processes on this machine, such as waltz backup,
// reach the log at waltz://127.0.0.1:7171. With ?locks-max=N, a transaction may take N
// locks instead of 256. With ?retention=50GiB&archive=/mnt/archive, the folder keeps 50 GiB,
// and the archive the whole log: see [Options.Retention]. ?prune-after=168h sets
// [Options.PruneAfter], and 0 means never. ?keys-db=none keeps the keys of personal data out of the archive.
var Scheme = NewScheme(Options{})

// NewScheme returns a [Scheme] with options, such as a logger. The address sets Dir
// and Partitions.
func NewScheme(o Options) waltz.Scheme {
	return waltz.Scheme{Name: "file", Open: func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
		return openURL(ctx, u, o)
	}}
}

// closeMax limits how long closing a client waits for appends in flight.
const closeMax = 10 * time.Second

func openURL(ctx context.Context, u *url.URL, o Options) (waltz.Transport, error) {
	o, err := o.withURL(u)
	if err != nil {
		return waltz.Transport{}, err
	}
	o.unwatched = true
	return openOrConnect(ctx, o)
}

// Transport returns a transport for clients in this process. Closing it closes the
// log.
func (w *Waltz) Transport() waltz.Transport {
	return waltz.Transport{
		Addresses: []string{"embedded"},
		Dial:      w.Dial,
		Close: func() error {
			ctx, cancel := context.WithTimeout(context.Background(), closeMax)
			defer cancel()
			return w.Close(ctx)
		},
	}
}

// withURL returns the options with the folder and the parameters of the address.
func (o Options) withURL(u *url.URL) (Options, error) {
	o.Dir, o.Partitions = fileurl.Path(u), 0
	if u.OmitHost || u.Opaque != "" {
		return o, fmt.Errorf("%w: write file:///%s for an absolute folder", waltz.ErrAddress, strings.TrimPrefix(safeurl.Show(u.Opaque+u.Path), "/"))
	}
	if u.Host != "" && u.Host != "localhost" {
		return o, fmt.Errorf("%w: %q is in the place of a host; write file:///%s for an absolute folder (a relative one is not possible)", waltz.ErrAddress, u.Host, u.Host+u.Path)
	}
	if !strings.HasPrefix(u.Path, "/") || u.Path == "/" {
		return o, fmt.Errorf("%w: want an absolute folder, as in file:///var/lib/ledger", waltz.ErrAddress)
	}
	if u.User != nil || u.Fragment != "" {
		return o, fmt.Errorf("%w: a folder has neither user nor fragment", waltz.ErrAddress)
	}
	query := u.Query()
	var given archiver.Settings
	if err := given.Take(query); err != nil {
		return o, err
	}
	o.Retention = cmp.Or(given.Limit, o.Retention)
	o.Archive = cmp.Or(given.Archive, o.Archive)
	o.PruneAfter = cmp.Or(given.PruneAfter, o.PruneAfter)
	o.Keys.Elsewhere = o.Keys.Elsewhere || given.KeysElsewhere
	for name, values := range query {
		if name == "listen" && len(values) == 1 {
			_, _, err := net.SplitHostPort(values[0])
			if err != nil || !o.TrustNetwork && o.TLS.CheckListen(values[0]) != nil {
				return o, fmt.Errorf("%w: parameter listen: want host:port, and without Options.TLS a loopback address such as 127.0.0.1:7171", waltz.ErrAddress)
			}
			o.Listen = values[0]
			continue
		}
		n, err := strconv.Atoi(values[0])
		if name == "locks-max" {
			if len(values) > 1 || err != nil || n < 1 || n >= record.LocksMax {
				return o, fmt.Errorf("%w: parameter locks-max: want a number from 1 to %d", waltz.ErrAddress, record.LocksMax-1)
			}
			o.Server.LocksMax = n
			continue
		}
		o.Partitions = n
		if name != "partitions" || len(values) > 1 || err != nil || n < 1 || n > o.partitionsMax() {
			return o, fmt.Errorf("%w: parameter %s: want partitions=N with N from 1 to %d, locks-max=N, retention=SIZE, archive=DEST, prune-after=TIME, or listen=HOST:PORT", waltz.ErrAddress, name, PartitionsMax)
		}
	}
	return o, nil
}
