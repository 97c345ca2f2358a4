package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/hole"
)

// Names of objects of the backup around the packs. Package backup writes them.
const (
	HeadName  = "head"
	CheckName = "check"
	firstName = "objects/000000/0000"
)

// Report is what a server knows of a log's archives. It travels as JSON, so fields are only added.
type Report struct {
	WriterState

	Now time.Time `json:"now"` // by the clock that gives transactions their times, before Head was read
	// Head is that of the present archive, as it is stored. It is nil if there is none.
	Head []byte `json:"head"`
	// Unreachable has the errors of the archives, present or earlier, that are away as a whole.
	Unreachable []string `json:"unreachable,omitempty"`
	Damage      []Damage `json:"damage,omitempty"`
}

// Damage is a damaged object, as it is stored and reported.
type Damage struct {
	Store  string      `json:"store,omitempty"` // empty in the object "check"
	Object string      `json:"object"`
	Reason string      `json:"reason"`
	Range  *hole.Range `json:"range,omitempty"` // nil unless the object is a pack or an entry
	Found  time.Time   `json:"found,omitzero"`  // by a server
}

// Within reports whether the damage costs only transactions whose loss was accepted.
func (d Damage) Within(lost hole.List) bool { return d.Range != nil && lost.Covers(*d.Range) }

// NotedDamage returns the damage in a backup's object "check". That is only a note: if it is lost or
// damaged, the backup begins a new check.
func NotedDamage(ctx context.Context, s objectstore.Store) ([]Damage, error) {
	data, err := Tolerant(s).Get(ctx, CheckName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrUnreadable) {
		return nil, fmt.Errorf("read %s in %s: %w", CheckName, s, err)
	}
	var check struct{ Damage []Damage }
	_ = json.Unmarshal(data, &check) // see above
	return slices.DeleteFunc(check.Damage, func(d Damage) bool { return d.Range != nil && d.Range.Partition < 0 }), nil
}

// NotedDamage is [NotedDamage] for the archive's store.
func (a *Archive) NotedDamage(ctx context.Context) ([]Damage, error) {
	return NotedDamage(ctx, a.store)
}

// Probe returns an error if the archive is away as a whole. It usually reads one byte.
func (a *Archive) Probe(ctx context.Context) error {
	err := a.store.GetRange(ctx, HeadName, 0, make([]byte, 1))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, objectstore.ErrShort) {
		var names []string
		if names, err = a.store.List(ctx, a.dir, "", 1); err == nil && len(names) == 0 {
			err = errors.New("there is no backup: check the address, and that a folder is mounted")
		}
	}
	if err != nil {
		return a.unreachable("read", HeadName, err)
	}
	return nil
}

// Billed reports whether reading a store or an archive costs money.
func Billed(s fmt.Stringer) bool { return strings.HasPrefix(s.String(), "s3:") }

// SweepRest returns the pause after a search for deleted packs with [Archive.Reach]. It grows with the
// time that the search took, so a billed store of any size gets about one listing a minute.
// One slow search can only double the last pause.
func SweepRest(last, took time.Duration, billed bool) time.Duration {
	rest := 200 * took
	if billed {
		rest *= 10
	}
	return max(min(rest, 2*last, 6*time.Hour), 10*time.Second)
}

// RecheckRest returns the pause after a look at count damaged objects, which have been known for some
// time. Trimming waits, so an object that is put back must be seen soon. But a look may download whole
// packs, so slow ones become rare if nobody repairs the damage.
func RecheckRest(count int, known, took time.Duration) time.Duration {
	return min(200*took, max(time.Duration(count)*10*time.Second, known/20), 10*time.Minute)
}
