package storageclient

import (
	"cmp"
	"context"
	"log/slog"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// Options configure a Client. Zero means the default, except for required fields.
type Options struct {
	Address string // host:port of the storage; required
	// ClusterKey identifies the cluster. A storage of another cluster refuses all calls.
	// A storage that has no cluster yet joins this one. Required.
	ClusterKey string
	// Name is the storage's name in the metadata. A storage with another name refuses all
	// calls. By default, every name is accepted.
	Name string
	// CreateReplicas lets a storage that has no replica of a partition make an empty one
	// when a session opens. That is safe: the new incarnation shows that the replica was
	// not there before.
	CreateReplicas bool
	// QueueBytes is how many bytes may wait to be sent or answered before Append returns
	// session.ErrBusy. The default is 16 MiB, the minimum 64 KiB. A single frame may be
	// larger.
	QueueBytes int

	Credentials credentials.TransportCredentials                // default: no TLS
	Dial        func(context.Context, string) (net.Conn, error) // default: TCP
	Logger      *slog.Logger                                    // default: no logs

	directory *Directory // that made the client, or nil
}

func (o Options) withDefaults() (Options, error) {
	var m options.Mistakes
	m.Want(o.Address != "", "Address is not set")
	m.Want(o.ClusterKey != "", "ClusterKey is not set")
	options.AtLeast(&m, "QueueBytes", &o.QueueBytes, 16<<20, 64<<10)
	if o.Credentials == nil {
		o.Credentials = (*secure.Identity)(nil).Credentials()
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Logger = o.Logger.With("storage", o.called())
	return o, m.Err("storage client options")
}

// called returns the name of the storage for log lines.
func (o *Options) called() string {
	if o.Name == "" {
		return o.Address
	}
	return o.Name
}

// which names the storage at the beginning of an error.
func (o *Options) which() string {
	if o.Name == "" {
		return "storage at " + o.Address
	}
	return "storage " + o.Name + " at " + o.Address
}
