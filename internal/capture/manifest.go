package capture

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/waltz"
)

// Format is the version of a capture's records.
const Format = 1

// ErrFormat means that a record is damaged, or comes from a later release.
var ErrFormat = errors.New("the record of the capture is damaged, or comes from a later release of waltz")

// Manifest is the whole state of a capture. A new one is appended when anything in it changes, and from time
// to time, so that the log can be trimmed. Readers skip fields that they don't know.
type Manifest struct {
	Format int `json:"format"`
	Catalog
	Position Position `json:"position"`
	// Counter is the highest number that a table's ID or a copy has had.
	Counter int64 `json:"counter"`
	// Publication is the OID of the publication with which the slot was created.
	Publication uint32 `json:"publication,omitempty"`
	// Unsent is a position up to which a copy has rows whose transactions the slot may never have sent, or 0.
	Unsent LSN `json:"unsent,omitzero"`
	// Abandoned is the highest position that was confirmed to an earlier slot of this system, or 0.
	Abandoned LSN `json:"abandoned,omitzero"`
	// FirstPart is the ID of the first part whose commit follows this manifest, or 0 if there is none.
	FirstPart waltz.ID `json:"first_part,omitempty"`
	// Answered is the ID up to which the copies take all requests into account, or None.
	Answered waltz.ID `json:"answered"`
	// Problem says why some of what views need is not captured, with a remedy.
	Problem string `json:"problem,omitempty"`

	ID waltz.ID `json:"-"` // of its record
}

// Position is a place in the history of a source. The log has every transaction that has ended at LSN or before.
type Position struct {
	System   string `json:"system"` // the identifier of the PostgreSQL cluster
	Database string `json:"database"`
	Timeline int32  `json:"timeline"`
	LSN      LSN    `json:"lsn"`
	// Started is when the server has started. Recovered is where its last recovery has ended, or 0 without one.
	Started   string `json:"started,omitempty"`
	Recovered LSN    `json:"recovered,omitzero"`
	// Witness is the last transaction that the source has sent up to LSN.
	Witness Witness `json:"witness,omitzero"`
}

// SameRun reports whether the server has neither restarted nor failed over between two positions.
func (p Position) SameRun(other Position) bool {
	return p.Timeline == other.Timeline && p.Started == other.Started && p.Recovered == other.Recovered
}

// Witness identifies a source transaction. A source that was restored writes other transactions at the same
// positions, but not at the same times. The zero value means none.
type Witness struct {
	At     LSN   `json:"at"`     // where its commit starts
	Micros int64 `json:"micros"` // the time of its commit, since 1970
}

// Copy is one pass over the rows of a table. Changes are appended between its rows, and a row may be newer than
// the changes that follow it. So the table is exact only when the copy is ready.
type Copy struct {
	Number int64  `json:"number"`
	Reason string `json:"reason"` // for people
	// After is the ID of a record before the copy. A reader needs all commits above it. Those have their
	// parts above it, too, and all columns that were captured for the copy.
	After waltz.ID `json:"after"`
	// From is a position after the catalog was read. Earlier transactions may have had other columns. So their
	// changes have null in the columns that begin with this copy, and a table with a new ID has none of them.
	From  LSN  `json:"from,omitzero"`
	Ready bool `json:"ready,omitempty"`

	Rows     int64    `json:"rows"`             // so far
	Estimate int64    `json:"estimate"`         // of all rows; 0 if it is not known
	Cursor   []string `json:"cursor,omitempty"` // the key of the last row, while more follow
}

// Rekeyed says that a table has got its ID only for a key of other columns. A reader may continue with the rows
// that the earlier ID had at a position. It skips those with a null in the new key, and keeps any one of several
// duplicates. The rows are exact again at the positions of the table's [Repair]s.
type Rekeyed struct {
	Table int64 `json:"table"` // the earlier ID
	LSN   LSN   `json:"lsn"`
}

// BeforeLog is [Copy.After] if the copy was made under an earlier ID. To readers that need its rows, including those
// of release 0.4.0, it looks trimmed. So they ask for another one.
const BeforeLog = waltz.None - 1

// Continues reports whether the log has every change of a mirror up to this manifest. The mirror has some
// columns of the table with an ID, and was filled by the copy with a number.
func (m *Manifest) Continues(table, filledBy int64, columns []int) bool {
	i := slices.IndexFunc(m.Tables, func(t Table) bool { return t.ID == table })
	if i < 0 {
		return false
	}
	for _, number := range columns {
		c := m.Tables[i].Numbered(number)
		if c == nil || c.Since == 0 || c.Since > filledBy {
			return false
		}
	}
	return true
}

// ParseManifest reads the record of a manifest.
func ParseManifest(c *waltz.Committed) (*Manifest, error) {
	m := &Manifest{ID: c.ID}
	if json.Unmarshal(c.Data, m) != nil || m.Format != Format {
		return nil, fmt.Errorf("transaction %d: %w", c.ID, ErrFormat)
	}
	return m, nil
}

// Request asks the capturer to copy some tables again. A copy that begins after the request answers it.
type Request struct {
	Sink   string      `json:"sink"`
	Reason string      `json:"reason"`
	Tables []TableName `json:"tables"`
	// Position asks for a commit at or above it as soon as the stream is there, even if the source is idle.
	// A request that has only a position gets no manifest as its answer.
	Position LSN `json:"position,omitzero"`
}
