package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// The package's comment has the layout.
const (
	magic         = "WALTZBAK"
	formatVersion = 3 // the newest; see Manifest.format
	prefixSize    = len(magic) + 4
	sumSize       = 16
	suffixSize    = 4 + sumSize
	headName      = archive.HeadName
	prunedName    = "pruned"
	objectsDir    = "objects/"
	KeysDir       = "keys/" // see package keys
	// stateEvery says which objects are sure to have a state: those whose number it divides. A
	// reader can begin after each of them.
	stateEvery = 64
)

// frameBytes is the size from which a reader begins a new frame.
const frameBytes = 1 << 20

func objectName(n int64) string { return objectsDir + numberName(n) }

func checkpointName(n int64) string { return "checkpoints/" + numberName(n) }

func numberName(n int64) string { return fmt.Sprintf("%06d/%04d", n/10000, n%10000) }

// objectNumber is the inverse of objectName.
func objectNumber(name string) (int64, bool) {
	digits := strings.Replace(strings.TrimPrefix(name, objectsDir), "/", "", 1)
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, err == nil && n >= 0 && objectName(n) == name
}

// index describes an object, the head or a checkpoint.
type index struct {
	Number   int64         `json:"number"`             // in the head and a checkpoint: the number of objects
	Previous string        `json:"previous,omitempty"` // checksum of object Number-1
	Complete txn.Timestamp `json:"complete,omitempty"` // State.Complete with this object
	// State includes this object. It is there in the head, if the manifest has changed, and as
	// stateEvery says.
	State *State `json:"state,omitempty"`
	// Point is there if it is new, and together with State.
	Point *storedPoint `json:"recovery_point,omitempty"`

	// Checkpoints is their number: in the head at least, in a checkpoint with itself.
	Checkpoints int64 `json:"checkpoints,omitempty"`
	// Made and Whole are those of a checkpoint.
	Made  txn.Timestamp `json:"made,omitempty"`
	Whole bool          `json:"whole,omitempty"`
	// Heartbeat is only in the head.
	Heartbeat *Heartbeat `json:"heartbeat,omitempty"`
}

// object is an object or the head, verified as far as that is possible without the others.
type object struct {
	index
	name   string
	sum    string
	frames []frame
	raw    []byte
}

// begin starts an object in buf. Records are appended to the result.
func begin(buf []byte) []byte {
	return append(append(buf[:0], magic...), 0, 0, 0, 0) // finish sets the version
}

// finish completes an object, and returns it with its checksum.
func finish(b []byte, x index, m *Manifest) (data []byte, sum string) {
	binary.LittleEndian.PutUint32(b[len(magic):], m.format())
	text, err := json.Marshal(x)
	if err != nil {
		panic(err) // an index has only numbers and strings
	}
	b = binary.LittleEndian.AppendUint32(append(b, text...), uint32(len(text)))
	hash := xxh3.Hash128(b).Bytes()
	return append(b, hash[:]...), hex.EncodeToString(hash[:])
}

// get reads and verifies an object, the head or a checkpoint.
func get(ctx context.Context, s Store, name string) (*object, error) {
	data, err := s.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damage(s, name, reasonMissing)
	}
	if errors.Is(err, archive.ErrUnreadable) {
		return nil, damage(s, name, "%v", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s in %s: %w", name, s, err)
	}
	o, err := decode(data)
	if errors.Is(err, ErrNewerFormat) {
		return nil, fmt.Errorf("read %s in %s: %w", name, s, err)
	}
	if err != nil {
		return nil, damage(s, name, "%v", err)
	}
	inChain := strings.HasPrefix(name, objectsDir)
	if inChain && name != objectName(o.Number) {
		return nil, damage(s, name, "has the content of %s", objectName(o.Number))
	}
	if o.State == nil && (!inChain || o.Number%stateEvery == 0) {
		return nil, damage(s, name, "does not say where the partitions end")
	}
	o.name = name
	return o, nil
}

// decode verifies the bytes of an object. Its errors go on after the object's name.
func decode(data []byte) (*object, error) {
	if len(data) < prefixSize+suffixSize || string(data[:len(magic)]) != magic {
		return nil, fmt.Errorf("has %d bytes that are not an object of a backup", len(data))
	}
	body, sum := data[:len(data)-sumSize], data[len(data)-sumSize:]
	if hash := xxh3.Hash128(body).Bytes(); !bytes.Equal(hash[:], sum) {
		return nil, errors.New("has a wrong checksum")
	}
	if v := binary.LittleEndian.Uint32(data[len(magic):]); v < 1 || v > formatVersion {
		return nil, fmt.Errorf("%w: it has version %d: use a newer release of Waltz", ErrNewerFormat, v)
	}
	size := int64(binary.LittleEndian.Uint32(body[len(body)-4:]))
	body = body[prefixSize : len(body)-4]
	if size > int64(len(body)) {
		return nil, errors.New("has an index that is longer than itself")
	}
	records, text := body[:len(body)-int(size)], body[len(body)-int(size):]
	o := &object{sum: hex.EncodeToString(sum), raw: data}
	if err := json.Unmarshal(text, &o.index); err != nil {
		return nil, fmt.Errorf("has a malformed index: %w", err)
	}
	if s := o.State; o.Number < 0 || o.Checkpoints < 0 || s != nil && !s.wellFormed() {
		return nil, errors.New("has a malformed index")
	}
	if o.State != nil {
		if err := o.State.loadPoint(&o.index); err != nil {
			return nil, err
		}
	}
	for len(records) > 0 {
		n := firstFrame(records)
		f, err := checkFrame(records[:n:n])
		if err != nil {
			return nil, fmt.Errorf("has a %w", err)
		}
		o.frames, records = append(o.frames, f), records[n:]
	}
	return o, nil
}

// firstFrame returns the size of the first frame among records of several partitions. If a length
// is wrong, the frame has all the rest, so that its check fails.
func firstFrame(records record.Frame) int {
	n := 0
	for i := txn.ID(0); n < len(records) && n < frameBytes; i++ {
		rest := records[n:]
		if len(rest) < record.HeaderSize || rest.TrustedLen() < record.HeaderSize || rest.TrustedLen() > len(rest) {
			return len(records)
		}
		if [4]byte(rest[8:]) != [4]byte(records[8:]) || rest.TrustedID() > records.TrustedID()+i { // another partition, or a hole
			break
		}
		n += rest.TrustedLen()
	}
	return n
}
