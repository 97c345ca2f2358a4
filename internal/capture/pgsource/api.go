package pgsource

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/capture"
)

// Look is what one query has seen of the source.
type Look struct {
	Digest   string      // differs if the catalog may have changed for a state's tables
	Snapshot Snapshot    // in which the catalog was read
	Inserted capture.LSN // the end of the WAL, after the snapshot was taken
	Flushed  capture.LSN // how much of the WAL is durable
	Time     time.Time   // by the source's clock
}

// State is the catalog of a source for some names, from one snapshot.
type State struct {
	capture.Catalog                              // its tables have an Identity, and Copy.Estimate
	Look            Look                         // in the same snapshot
	Missing         map[capture.TableName]string // for each name that means no table, a message with a remedy
	Publication     uint32                       // its OID, or 0 if there is none
}

// Unmet returns why a need can't be captured, with a remedy, or "".
func (s *State) Unmet(need capture.Need) string { return "" }

// Inspect reads the catalog for some names.
func (c *Conn) Inspect(ctx context.Context, names []capture.TableName) (*State, error) {
	return nil, errors.ErrUnsupported
}

// Describe returns the catalog for some names, without identities. A missing table is an error.
func (s *Source) Describe(ctx context.Context, names []capture.TableName) (*capture.Catalog, error) {
	return nil, errors.ErrUnsupported
}

// Look runs one cheap query. If its digest is that of s.Look, the state is still true.
func (c *Conn) Look(ctx context.Context, s *State) (Look, error) {
	return Look{}, errors.ErrUnsupported
}

// Changed returns why the log can't continue with some columns of a table, or "". now may be nil.
func Changed(was, now *capture.Table, columns []int) string { return "" }

// Finding is something that is wrong with the set-up.
type Finding struct {
	Text   string             `json:"text"`
	SQL    []string           `json:"sql,omitempty"`    // that an administrator must run, without semicolons
	Table  *capture.TableName `json:"table,omitempty"`  // as a need names it, if the others can do without it
	Urgent bool               `json:"urgent,omitempty"` // the application's own writes fail
}

// Report is the result of a check.
type Report struct {
	Problems []Finding `json:"problems"`
	Warnings []Finding `json:"warnings"`
	Planned  []string  `json:"planned"` // the SQL that Publish would run itself
}

// SQL returns the statements that solve the problems, in order.
func (r *Report) SQL() []string { return nil }

// Err returns a *SetupError with the problems, or nil.
func (r *Report) Err() error { return nil }

// SetupError says what an administrator must do.
type SetupError struct{ Problems []Finding }

func (e *SetupError) Error() string { return "" }

// Check examines the set-up, and changes nothing.
func (c *Conn) Check(ctx context.Context, needs []capture.Need) (*Report, error) {
	return nil, errors.ErrUnsupported
}

// Publish makes the publication fit the tables of a state, as far as the role may. The report has what
// is left for an administrator, and in Planned what was run.
func (c *Conn) Publish(ctx context.Context, s *State) (*Report, error) {
	return nil, errors.ErrUnsupported
}

// Slot is the status of a capture's replication slot.
type Slot struct {
	Name      string      `json:"name"`
	Exists    bool        `json:"exists"`
	Database  string      `json:"database,omitempty"`
	Plugin    string      `json:"plugin,omitempty"`
	Foreign   bool        `json:"foreign,omitempty"` // of another database or plugin
	Active    bool        `json:"active"`
	PID       int         `json:"pid,omitempty"`
	Client    string      `json:"client,omitempty"`
	Confirmed capture.LSN `json:"confirmed"`
	Current   capture.LSN `json:"current"`
	HeldBytes int64       `json:"held_bytes"`
	LagBytes  int64       `json:"lag_bytes"`
	SafeBytes *int64      `json:"safe_bytes,omitempty"` // nil without a limit
	WALStatus string      `json:"wal_status,omitempty"`
	Lost      bool        `json:"lost"`
	LostBy    string      `json:"lost_by,omitempty"`
	Failover  bool        `json:"failover"`
}

// Slot returns the status of the slot.
func (c *Conn) Slot(ctx context.Context) (Slot, error) { return Slot{}, errors.ErrUnsupported }

// Removed says what Remove has dropped.
type Removed struct {
	Slot        bool `json:"slot"`
	Publication bool `json:"publication"`
}

// Remove drops slot and publication. Errors: ErrSlotInUse, or a *SetupError with SQL.
func (c *Conn) Remove(ctx context.Context) (Removed, error) { return Removed{}, errors.ErrUnsupported }
