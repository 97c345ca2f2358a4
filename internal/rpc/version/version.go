// Package version says which release this program is, and which version of the protocol it speaks.
//
// One number covers all contracts in proto/. A caller sends it in a header of each call, and the
// other side answers with its own in Describe or Leaders. A peer that says nothing speaks [First].
// docs/operating/upgrading.md lists what each version has added.
package version

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Number is the version number of this build. Between releases, it is the next one with the suffix
// -dev. A commit of main without the suffix is released: see docs/internals/releasing.md.
// CHANGELOG.md has a section for the number, and scripts/dist.sh and scripts/release.sh read it.
const Number = "0.10.0-dev"

// The versions of the protocol. Raise Protocol whenever a peer must not be sent something new unless
// it understands it, such as a reason for a refusal.
const (
	First    = 1
	Chains   = 3 // appends may rest on appends in flight
	Trims    = 4 // a partition may have a local start above 0
	Stamps   = 5 // appends and their answers have stamps
	Seals    = 5 // a log may be sealed
	Protocol = 5
)

// Header is the gRPC header with the highest version that the caller speaks.
const Header = "waltz-protocol-max"

// Version describes a process. It is zero if the process has not answered.
type Version struct {
	Protocol int    `json:"protocol,omitempty"` // the highest version that it speaks
	Release  string `json:"release,omitempty"`  // such as v0.5.0 or v0.9.0-dev, or a pseudo-version before 0.5.0; empty with protocol 1
}

// Own returns the version of this process.
func Own() Version { return Version{Protocol: Protocol, Release: "v" + Number} }

// Message is a message of a contract that has a version.
type Message interface {
	GetProtocol() int32
	GetRelease() string
}

// In returns the version that a message has.
func In(m Message) Version { return Version{Protocol: int(m.GetProtocol()), Release: m.GetRelease()} }

// OfSender returns the version of a process that has described itself in m.
func OfSender(m Message) Version {
	v := In(m)
	v.Protocol = max(v.Protocol, First)
	return v
}

// OfCaller returns the highest version of the protocol that the caller of a gRPC method speaks.
func OfCaller(ctx context.Context) int {
	return parse(metadata.ValueFromIncomingContext(ctx, Header))
}

// Tell sends [Header] at the start of a stream, if the caller looks for it. Only that tells the caller
// who is at the other end of this stream: the process at an address may change at any time.
func Tell(stream grpc.ServerStream) error {
	if OfCaller(stream.Context()) < Chains {
		return nil
	}
	return stream.SendHeader(metadata.Pairs(Header, strconv.Itoa(Protocol)))
}

// OfStream returns the version that the server of a stream has told, or [First]. If the server tells
// none, OfStream waits for its first message, or for the end of the stream.
func OfStream(stream grpc.ClientStream) int {
	header, _ := stream.Header() // if it fails, RecvMsg returns the reason
	return parse(header.Get(Header))
}

func parse(values []string) int {
	for _, text := range values {
		if n, err := strconv.Atoi(text); err == nil {
			return max(n, First)
		}
	}
	return First
}

// Announce makes a connection send [Header] with each call.
func Announce() grpc.DialOption {
	return grpc.WithPerRPCCredentials(headers{Header: strconv.Itoa(Protocol)})
}

// headers uses gRPC's hook for credentials, because that is the only one for calls and streams alike.
type headers map[string]string

func (h headers) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return h, nil
}

func (headers) RequireTransportSecurity() bool { return false }
