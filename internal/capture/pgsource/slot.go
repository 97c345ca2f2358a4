package pgsource

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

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

// slotSQL reads the columns that only later versions have from JSON.
const slotSQL = `
SELECT json_build_object(
	'name', $1::name, 'exists', s.slot_name IS NOT NULL, 'database', s.database, 'plugin', s.plugin,
	'foreign', s.slot_name IS NOT NULL AND (s.database, s.plugin) IS DISTINCT FROM (current_database(), 'pgoutput'),
	'active', s.active, 'pid', s.active_pid,
	'client', (SELECT host(client_addr) FROM pg_stat_replication WHERE pid = s.active_pid),
	'confirmed', s.confirmed_flush_lsn, 'current', flushed,
	'held_bytes', greatest(flushed - s.restart_lsn, 0), 'lag_bytes', greatest(flushed - s.confirmed_flush_lsn, 0),
	'safe_bytes', s.safe_wal_size, 'wal_status', s.wal_status,
	'lost', s.wal_status = 'lost' OR j->>'invalidation_reason' IS NOT NULL, 'lost_by', j->>'invalidation_reason',
	'failover', j->'failover')
FROM (SELECT ` + flushedSQL + `) wal (flushed) LEFT JOIN pg_replication_slots s ON s.slot_name = $1, to_jsonb(s) j`

// Slot returns the status of the slot.
func (c *Conn) Slot(ctx context.Context) (Slot, error) {
	var slot Slot
	if err := c.QueryRow(ctx, slotSQL, c.source.object).Scan(&slot); err != nil {
		return Slot{}, fmt.Errorf("read the status of replication slot %s: %w", c.source.object, err)
	}
	return slot, nil
}

// Decoding reports whether a process has the slot, and waits neither for WAL nor for its client.
func (c *Conn) Decoding(ctx context.Context, pid uint32) (decoding bool, err error) {
	const query = `SELECT EXISTS (SELECT FROM pg_replication_slots s JOIN pg_stat_activity a ON a.pid = s.active_pid
		WHERE s.slot_name = $1 AND a.pid = $2 AND coalesce(a.wait_event_type, '') NOT IN ('Client', 'Activity'))`
	if err := c.QueryRow(ctx, query, c.source.object, int64(pid)).Scan(&decoding); err != nil {
		return false, fmt.Errorf("read the activity of replication slot %s: %w", c.source.object, err)
	}
	return decoding, nil
}

func (s Slot) foreignText() string {
	if s.Plugin == "" {
		return fmt.Sprintf("replication slot %s is that of a standby or a backup", s.Name)
	}
	return fmt.Sprintf("replication slot %s belongs to something else (database %s, plugin %s)", s.Name, show(s.Database), show(s.Plugin))
}

// Removed says what Remove has dropped.
type Removed struct {
	Slot        bool `json:"slot"`
	Publication bool `json:"publication"`
}

// releaseMax is how long the source may need to notice that the reader of a slot has ended.
const releaseMax = 3 * time.Second

// releasedSlot is like [Conn.Slot], but waits up to releaseMax while the slot is in use.
func (c *Conn) releasedSlot(ctx context.Context) (Slot, error) {
	for end := time.Now().Add(releaseMax); ; {
		slot, err := c.Slot(ctx)
		if err != nil || !slot.Active || slot.Foreign || time.Now().After(end) {
			return slot, err
		}
		if err := retry.Sleep(ctx, releaseMax/30); err != nil {
			return slot, err
		}
	}
}

// Remove drops slot and publication. Errors: ErrSlotInUse, or a *SetupError with SQL. It leaves a foreign slot alone.
func (c *Conn) Remove(ctx context.Context) (Removed, error) {
	var removed Removed
	slot, err := c.releasedSlot(ctx)
	if err != nil {
		return removed, err
	}
	inUse := fmt.Errorf("remove %s: %w: stop the sink or capture that reads from it", slot.Name, ErrSlotInUse)
	report := newReport()
	switch {
	case slot.Foreign:
		report.problem(slot.foreignText() + ", so it stays: check the database in the source's address")
	case slot.Active:
		return removed, inUse
	case slot.Exists:
		sql := "SELECT pg_drop_replication_slot(" + literal(slot.Name) + ")"
		_, err := c.Exec(ctx, sql)
		switch code := sqltable.SQLState(err); {
		case err == nil:
			removed.Slot = true
		case code == codeObjectInUse:
			return removed, inUse
		case code == codeNoPrivilege:
			report.problem("the role may not drop replication slot "+slot.Name, sql)
		case code != codeUndefinedObject:
			return removed, fmt.Errorf("drop replication slot %s: %w", slot.Name, err)
		}
	}
	removed.Publication, err = c.DropPublication(ctx)
	if code := sqltable.SQLState(err); code == codeNoPrivilege || code == codeReadOnly {
		report.problem("the role may not drop publication "+slot.Name, "DROP PUBLICATION "+slot.Name)
	} else if err != nil && code != codeUndefinedObject {
		return removed, fmt.Errorf("drop publication %s: %w", slot.Name, err)
	}
	return removed, report.Err()
}

// DropPublication drops the publication, and reports whether there was one. It locks no table.
func (c *Conn) DropPublication(ctx context.Context) (bool, error) {
	p, err := c.readPublication(ctx)
	if err != nil || p.OID == 0 {
		return false, err
	}
	_, err = c.Exec(ctx, "SET LOCAL lock_timeout = '1500ms'; DROP PUBLICATION "+p.name)
	return err == nil, err
}
