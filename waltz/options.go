package waltz

import (
	"cmp"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/waltz-log/waltz/internal/base/options"
	"github.com/waltz-log/waltz/internal/rpc/secure"
)

// The default limits of a client.
const (
	// AppendsMaxDefault is the number of appends that may wait for an answer.
	AppendsMaxDefault = 16384
	// AppendBytesMaxDefault is the number of bytes that these appends may have
	// together.
	AppendBytesMaxDefault = 64 << 20
	// BufferBytesDefault is the number of bytes that a subscription holds for Next.
	BufferBytesDefault = 4 << 20
)

// TLS names the three files of mutual TLS, all in PEM format. CA has the certificates of the
// authorities that issue the servers' certificates, Cert the client's own certificate, and Key
// its private key.
type TLS = secure.Files

// Options of [Dial]. The zero value works.
type Options struct {
	// Schemes are further kinds of addresses that Dial accepts, such as
	// embedded.Scheme for file://. waltz:// is always there. If two schemes have the
	// same name, the last one counts.
	Schemes []Scheme
	// ClusterKey makes Dial fail with [ErrOtherCluster] unless the log at the address
	// has this [Client.LogID]. Default: Dial accepts any log.
	ClusterKey string
	// Partitioner is the function that [Client.PartitionFor] uses. Default
	// [HashPartitioner].
	Partitioner Partitioner

	// AppendsMax limits how many appends may wait for an answer (I9). At the limit,
	// further calls of Append wait until there is room or their context ends. Default
	// [AppendsMaxDefault].
	AppendsMax int
	// AppendBytesMax limits the bytes of these appends together. Default
	// [AppendBytesMaxDefault].
	AppendBytesMax int

	// TLS names the files with which client and servers prove to each other who they are.
	// They are read again for each new connection, so certificates can be renewed at any
	// time. The parameters tls-ca, tls-cert and tls-key of an address replace them. A log in
	// this process, such as file://, needs no TLS and ignores them. Default: TCP without
	// encryption.
	TLS TLS
	// Credentials replace TLS, for certificates that are not in files.
	Credentials credentials.TransportCredentials
	// GRPC adds gRPC options to every connection, such as interceptors, stats handlers
	// or keepalive. They are applied after the client's own options, so they win.
	GRPC []grpc.DialOption

	// Logger gets one line for each change: a connection is made or lost, a partition
	// has no owner, a storage is full. It gets nothing for single transactions.
	// Default slog.Default().
	Logger *slog.Logger
	// Hooks are called when something happens, for metrics.
	Hooks Hooks
}

// filled returns the options with defaults. Its error lists all mistakes.
func (o Options) filled() (Options, error) {
	var m options.Mistakes
	options.AtLeast(&m, "AppendsMax", &o.AppendsMax, AppendsMaxDefault, 1)
	options.AtLeast(&m, "AppendBytesMax", &o.AppendBytesMax, AppendBytesMaxDefault, 1)
	m.Want(o.TLS == TLS{} || o.Credentials == nil, "both TLS and Credentials are set: want one of them")
	for _, s := range o.Schemes {
		m.Want(s.Name != "" && s.Open != nil, "scheme %q in Schemes needs a Name and an Open function", s.Name)
	}
	if o.Partitioner == nil {
		o.Partitioner = HashPartitioner
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o, m.Err("client options")
}
