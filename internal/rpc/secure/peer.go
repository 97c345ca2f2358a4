package secure

import (
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// NamesOf returns the names that the other side of a call has proved with its certificate. There
// are none without TLS.
func NamesOf(p *peer.Peer) []string {
	info, is := p.AuthInfo.(credentials.TLSInfo)
	if !is || len(info.State.VerifiedChains) == 0 {
		return nil
	}
	return names(info.State.VerifiedChains[0][0])
}
