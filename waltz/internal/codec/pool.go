package codec

import "github.com/waltz-log/waltz/internal/rpc/bufpool"

// Pool holds the buffers of messages. Use NewPool to make one.
type Pool = bufpool.Pool

// NewPool returns an empty pool.
func NewPool() *Pool { return bufpool.New() }
