package waltz

import (
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Option is an earlier name of [Options]. [Dial] takes exactly one.
//
// Deprecated: Use [Options].
type Option = Options

// WithSchemes returns options with only Schemes.
//
// Deprecated: Set Schemes in [Options].
func WithSchemes(schemes ...Scheme) Option { return Options{Schemes: schemes} }

// WithClusterKey returns options with only ClusterKey.
//
// Deprecated: Set ClusterKey in [Options].
func WithClusterKey(key string) Option { return Options{ClusterKey: key} }

// WithLogger returns options with only Logger.
//
// Deprecated: Set Logger in [Options].
func WithLogger(l *slog.Logger) Option { return Options{Logger: l} }

// WithHooks returns options with only Hooks.
//
// Deprecated: Set Hooks in [Options].
func WithHooks(h Hooks) Option { return Options{Hooks: h} }

// WithPartitioner returns options with only Partitioner.
//
// Deprecated: Set Partitioner in [Options].
func WithPartitioner(p Partitioner) Option { return Options{Partitioner: p} }

// WithTransportCredentials returns options with only Credentials.
//
// Deprecated: Set Credentials in [Options].
func WithTransportCredentials(c credentials.TransportCredentials) Option {
	return Options{Credentials: c}
}

// WithGRPC returns options with only GRPC.
//
// Deprecated: Set GRPC in [Options].
func WithGRPC(opts ...grpc.DialOption) Option {
	return Options{GRPC: opts}
}

// WithUnansweredMax returns options with only AppendsMax and AppendBytesMax.
//
// Deprecated: Set AppendsMax and AppendBytesMax in [Options].
func WithUnansweredMax(appends, bytes int) Option {
	return Options{AppendsMax: appends, AppendBytesMax: bytes}
}
