package codec

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Chunk is a received SubscribeResponse or ReadResponse. The memory of its frame is
// never reused, so transactions that are decoded from it may refer to it for ever.
type Chunk struct {
	Frame         record.Frame
	HighWaterMark txn.ID        // feeds only
	Committed     txn.ID        // feeds only
	Omitted       int64         // feeds only
	Stamp         txn.SessionID // feeds only
}

func (c *Chunk) decode(b []byte) error {
	*c = Chunk{}
	return fields(b, func(num protowire.Number, value uint64, bytes []byte) error {
		switch num {
		case 1:
			c.Frame = bytes
		case 2:
			c.HighWaterMark = txn.ID(protowire.DecodeZigZag(value))
		case 3:
			c.Committed = txn.ID(protowire.DecodeZigZag(value))
		case 4:
			c.Omitted = int64(value)
		case 5:
			c.Stamp = txn.SessionID(value)
		}
		return nil
	})
}
