package zk

import (
	"context"
	"log/slog"
	"net/url"

	"github.com/waltz-log/waltz/internal/base/quiet"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/waltz"
)

// TLSScheme is [Scheme] for addresses that begin with zks://. Give it the address that waltz.Dial
// gets. Its parameters tls-ca, tls-cert and tls-key then count for ZooKeeper, too. Without them,
// the authorities of the system count, and ZooKeeper is shown no certificate.
func TLSScheme(address string) waltz.Scheme {
	return waltz.Scheme{Name: "zks", Open: func(ctx context.Context, u *url.URL) (waltz.Transport, error) {
		files, _, err := secure.FromAddress(address)
		if err != nil {
			return waltz.Transport{}, err
		}
		id, err := secure.Load(files, quiet.Logger(slog.Default()))
		if err != nil {
			return waltz.Transport{}, err
		}
		return NewScheme(Options{TLS: id.ClientConfig}).Open(ctx, u)
	}}
}
