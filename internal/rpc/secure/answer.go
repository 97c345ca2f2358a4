package secure

import (
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// Peer is what a unary call shows about the process that answers it.
type Peer struct {
	header metadata.MD
	peer   peer.Peer
}

// Options returns the options with which a call fills in p.
func (p *Peer) Options() []grpc.CallOption {
	return []grpc.CallOption{grpc.Header(&p.header), grpc.Peer(&p.peer)}
}

// HasPolicy reports whether the process checks roles.
func (p *Peer) HasPolicy() bool { return HasPolicy(p.header) }

// PolicyBroken reports whether the process can't use its policy file.
func (p *Peer) PolicyBroken() bool { return slices.Contains(p.header.Get(policyHeader), policyBroken) }

// Expires returns when the certificate that the process has shown in the handshake can't be
// verified any more, because it has expired, or an authority's has. It is zero without TLS.
func (p *Peer) Expires() (last time.Time) {
	info, _ := p.peer.AuthInfo.(credentials.TLSInfo)
	for _, chain := range info.State.VerifiedChains {
		end := chain[0].NotAfter
		for _, c := range chain[1:] {
			if c.NotAfter.Before(end) {
				end = c.NotAfter
			}
		}
		if end.After(last) {
			last = end
		}
	}
	return last
}
