package storageclient

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/proto/storagepb"
)

// Probe calls the storage over a new connection, and returns what that shows about it. The
// client's own connections may be older than the storage's certificate.
func (c *Client) Probe(ctx context.Context) (_ *secure.Peer, err error) {
	fresh, err := New(c.o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fresh.Close()) }()
	peer := new(secure.Peer)
	_, err = fresh.api.Describe(fresh.calling(ctx), &storagepb.DescribeRequest{}, peer.Options()...)
	return peer, c.problem(err)
}
