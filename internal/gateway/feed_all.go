package gateway

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/tail"
	"github.com/waltz-log/waltz/internal/rpc/policy"
	"github.com/waltz-log/waltz/waltz"
)

// feedPartitionsMax limits the size of a cursor, which each event has and a header must take.
const feedPartitionsMax = 1024

// followAll serves the feed of several partitions.
func (g *gateway) followAll(c *call) error {
	selection, err := g.selection(c, hideInternal)
	if err != nil {
		return err
	}
	format := &allPartitions{log: crc32.ChecksumIEEE([]byte(g.client.LogID())), partitions: g.client.Partitions()}
	starts, err := c.starts(format)
	if err != nil {
		return err
	}
	if len(starts) > feedPartitionsMax {
		return problem.Invalid("the feed would carry %d partitions: name at most %d with the parameter partition", len(starts), feedPartitionsMax)
	}
	needs := xslices.Map(starts, func(s start) policy.Need { return policy.Read.In(s.partition) })
	if err := c.caller.Require(needs...); err != nil {
		return err
	}
	return g.serveFeed(c, selection, format, starts)
}

// starts returns the partitions of the feed in ascending order, and where each begins.
func (c *call) starts(format *allPartitions) ([]start, error) {
	partitions, err := c.namedPartitions(format.partitions)
	if err != nil {
		return nil, err
	}
	from, err := c.oneOf("from", "end", "start")
	if err != nil {
		return nil, err
	}
	after, err := c.marks(format.partitions)
	if err != nil {
		return nil, err
	}
	cursor, err := c.lastEventID()
	if err != nil {
		return nil, err
	}
	if cursor != "" {
		return format.resume(cursor, partitions)
	}

	if partitions == nil {
		partitions = c.readablePartitions(format.partitions)
	}
	for p := range after {
		if !slices.Contains(partitions, p) {
			return nil, problem.Invalid("after has a mark for partition %d, which you have not named or may not read", p)
		}
	}
	starts := make([]start, len(partitions))
	for i, p := range partitions {
		starts[i] = start{&source{partition: p}, fromEnd}
		if mark, given := after[p]; given {
			starts[i].at.ID = mark
			starts[i].origin = fromPosition
		} else if from == "start" {
			starts[i].origin = fromStart
		}
	}
	return starts, nil
}

// namedPartitions returns the parameter partition in ascending order, or nil.
func (c *call) namedPartitions(count int) (partitions []waltz.Partition, _ error) {
	for _, text := range c.list("partition") {
		p, err := partitionNumber(text, count)
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, p)
	}
	slices.Sort(partitions)
	return slices.Compact(partitions), nil
}

// readablePartitions returns those that the caller may read. If there are none, it returns one that
// the caller will be refused.
func (c *call) readablePartitions(count int) (partitions []waltz.Partition) {
	for p := range waltz.Partition(count) {
		if c.caller.Allows(policy.Read.In(p)) {
			partitions = append(partitions, p)
		}
	}
	if partitions == nil {
		return []waltz.Partition{0}
	}
	return partitions
}

// marks returns the parameter after.
func (c *call) marks(count int) (map[waltz.Partition]waltz.ID, error) {
	marks := map[waltz.Partition]waltz.ID{}
	for _, text := range c.list("after") {
		partition, id, found := strings.Cut(text, ":")
		if !found {
			return nil, problem.Invalid("after %.60q: want PARTITION:ID, as in 0:4711", text)
		}
		p, err := partitionNumber(partition, count)
		if err != nil {
			return nil, err
		}
		mark, err := wholeNumber("after: ID", id, int64(waltz.None), maxID)
		if err != nil {
			return nil, err
		}
		if _, twice := marks[p]; twice {
			return nil, problem.Invalid("after has two marks for partition %d: give one", p)
		}
		marks[p] = waltz.ID(mark)
	}
	return marks, nil
}

// allPartitions is the format of the feed of several partitions. An event's id is a cursor, in base64url:
//
//	version (1 byte) | CRC-32 of the log's ID (4) | entry ... | CRC-32 of all bytes before (4)
//	entry: partition - previous partition | ID | stamp - previous stamp     signed varints
//
// The last checksum refuses a cursor that was cut, which would otherwise drop partitions silently.
type allPartitions struct {
	log        uint32
	partitions int
	scratch    []byte
}

const cursorVersion = 1

func (a *allPartitions) appendID(b []byte, sources []*source) []byte {
	raw := binary.BigEndian.AppendUint32(append(a.scratch[:0], cursorVersion), a.log)
	previous := &source{}
	for _, s := range sources {
		raw = binary.AppendVarint(raw, int64(s.partition-previous.partition))
		raw = binary.AppendVarint(raw, int64(s.at.ID))
		raw = binary.AppendVarint(raw, int64(s.at.Stamp-previous.at.Stamp))
		previous = s
	}
	a.scratch = binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))
	return base64.RawURLEncoding.AppendEncode(b, a.scratch)
}

// resume returns the starts in a cursor. If partitions are named, they must be those of the cursor.
func (a *allPartitions) resume(cursor string, named []waltz.Partition) (starts []start, _ error) {
	malformed := problem.Invalid("Last-Event-ID %.60q: want the whole id of an event of /v1/feed", cursor)
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	end := len(raw) - crc32.Size
	if err != nil || end <= 1+crc32.Size || raw[0] != cursorVersion || binary.BigEndian.Uint32(raw[end:]) != crc32.ChecksumIEEE(raw[:end]) {
		return nil, malformed
	}
	if binary.BigEndian.Uint32(raw[1:]) != a.log {
		return nil, diverged("Last-Event-ID is from a log with another log_id")
	}
	var partition, stamp int64
	for entries := raw[1+crc32.Size : end]; len(entries) > 0; {
		var entry [3]int64
		for i := range entry {
			var n int
			if entry[i], n = binary.Varint(entries); n <= 0 {
				return nil, malformed
			}
			entries = entries[n:]
		}
		ascends := entry[0] > 0 || entry[0] == 0 && starts == nil
		if !ascends || entry[0] >= int64(a.partitions)-partition || entry[1] < int64(waltz.None) || entry[1] > maxID {
			return nil, malformed
		}
		partition += entry[0]
		stamp += entry[2]
		at := tail.Position{ID: waltz.ID(entry[1]), Stamp: waltz.Stamp(stamp)}
		starts = append(starts, start{&source{partition: waltz.Partition(partition), at: at}, fromPosition})
	}
	if named != nil && !slices.EqualFunc(starts, named, func(s start, p waltz.Partition) bool { return s.partition == p }) {
		return nil, problem.Invalid("Last-Event-ID is from a feed of other partitions: name the same ones, or begin a new feed with the parameter after")
	}
	return starts, nil
}

func (a *allPartitions) appendMark(b []byte, sources []*source) []byte {
	marks := make(map[waltz.Partition]waltz.ID, len(sources))
	stamps := make(map[waltz.Partition]waltz.Stamp, len(sources))
	for _, s := range sources {
		marks[s.partition] = s.at.ID
		stamps[s.partition] = s.at.Stamp
	}
	return appendMarks(b, a.partitions, marks, stamps)
}

func (*allPartitions) appendOpening(b []byte, p waltz.Partition) []byte {
	return append(appendNumber(b, `{"partition":`, p), ',')
}
