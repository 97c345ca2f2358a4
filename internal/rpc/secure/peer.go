package secure

import (
	"crypto/tls"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// NamesOf returns the names that the other side of a call has proved with its certificate. There
// are none without TLS.
func NamesOf(p *peer.Peer) []string {
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	return NamesIn(&info.State)
}

// NamesIn is [NamesOf] for a connection. s may be nil.
func NamesIn(s *tls.ConnectionState) []string {
	if s == nil || len(s.VerifiedChains) == 0 {
		return nil
	}
	return names(s.VerifiedChains[0][0])
}
