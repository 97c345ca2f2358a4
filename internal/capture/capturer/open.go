package capturer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
	"github.com/waltz-log/waltz/waltz"
)

const (
	retractTimeMax = 30 * time.Second
	// numbersPerRecord is more than the IDs and copies that a capture takes for each of its records, on average.
	numbersPerRecord = 1000
)

// opener compares the log with the source, and begins sessions.
type opener struct {
	*Options
	source   *pgsource.Source
	board    *board
	observer *observer

	conn        *pgsource.Conn
	replication *pgconn.PgConn

	empty     bool // the log has nothing of this capture
	reached   bool // the source has answered at least once
	checked   bool // the set-up's warnings were logged
	created   bool // it has created a slot
	published bool // it has created the publication
	spoiled   verdict
	names     capture.Names // of the last manifest
}

// verdict says why the slot must be replaced. It holds until the log has another manifest.
type verdict struct {
	reason   string
	manifest waltz.ID
}

// open returns a session that is ready to run. The caller must call hangUp, also after an error.
func (o *opener) open(ctx context.Context) (_ *session, err error) {
	if _, err := o.head(ctx); err != nil {
		return nil, err
	}
	if o.empty && o.names == nil && o.FirstNames != nil {
		o.names = o.FirstNames(ctx)
	}
	if o.conn, err = o.source.Connect(ctx); err != nil {
		return nil, err
	}
	o.reached = true
	if o.empty || !o.checked {
		if err := o.check(ctx); err != nil && o.empty {
			return nil, err
		}
	}
	s, err := o.begin(ctx)
	if err != nil && !o.empty && !pgsource.Transient(err) {
		if setup, is := errors.AsType[*pgsource.SetupError](o.check(ctx)); is && setup.Error() != err.Error() {
			err = errors.Join(err, setup)
		}
	}
	return s, err
}

func (o *opener) hangUp(ctx context.Context) {
	if o.replication != nil {
		pgsource.HangUp(ctx, o.replication)
	}
	if o.conn != nil {
		pgsource.HangUp(ctx, o.conn.PgConn())
	}
	o.replication = nil
	o.conn = nil
}

func (o *opener) head(ctx context.Context) (capture.Head, error) {
	head, err := capture.Reader{Log: o.Log, Name: o.Name}.Head(ctx)
	if err == nil && head.Bounds.Sealed { // the slot may now belong to the capturer of the new log
		err = waltz.ErrSealed
	}
	if err != nil {
		o.empty = false
		return head, fmt.Errorf("read capture %s from the log: %w", o.Name, err)
	}
	o.empty = head.Manifest == nil
	if !o.empty {
		o.names = head.Manifest.Names
	}
	return head, nil
}

// check returns what is wrong with the needs or the set-up. It changes nothing.
func (o *opener) check(ctx context.Context) error {
	state, err := o.conn.InspectBound(ctx, o.Tables, o.names, o.Objects...)
	if err != nil {
		return err
	}
	needs, unfit := o.Needs(&state.Catalog)
	if unfit != nil && o.empty {
		return unfit
	}
	report, err := o.conn.Check(ctx, needs)
	if err != nil {
		return err
	}
	if !o.checked && report.Err() == nil {
		for _, warning := range report.Warnings {
			o.Logger.Warn("the source's set-up has a risk", "risk", warning.Text, "sql", pgsource.Script(warning.SQL...))
		}
	}
	o.checked = true
	return report.Err()
}

// begin takes the slot, and decides whether the log can continue with it.
func (o *opener) begin(ctx context.Context) (_ *session, err error) {
	if o.replication, err = o.source.ConnectReplication(ctx); err != nil {
		return nil, err
	}
	slot, err := o.claim(ctx)
	if err != nil {
		return nil, err
	}
	head, err := o.head(ctx) // another capturer may have appended until now
	if err != nil {
		return nil, err
	}
	if !slot.Exists { // a dump has no slots
		o.names = o.names.ByNameOnly()
	}
	c := &catalog{Options: o.Options, names: o.names, conn: o.conn, publication: o.source.ObjectName()}
	err = c.read(ctx)
	o.published = o.published || c.created
	if err != nil {
		return nil, err
	}
	now, err := pgstream.Identify(ctx, o.replication)
	if err != nil {
		return nil, err
	}
	var why causes
	if why.all, err = o.gap(ctx, &head, now, slot, c.state); err != nil {
		return nil, err
	}
	m := head.Manifest
	if m == nil {
		// A sink may still know IDs from records that were trimmed.
		m = &capture.Manifest{Format: capture.Format, ID: waltz.None, Counter: int64(head.Bounds.HighWaterMark+1) * numbersPerRecord}
	}
	now.LSN = head.LSN
	now.Witness = head.Witness
	if why.all != "" {
		o.spoiled = verdict{reason: why.all, manifest: m.ID} // the new slot may look like one that fits the log
		if now.LSN, err = o.replace(ctx, slot, c, why.all); err != nil {
			return nil, err
		}
		now.Witness = capture.Witness{}
		slot.Confirmed = now.LSN
		m.Answered = head.Bounds.HighWaterMark
		m.Unsent = 0
		m.Abandoned = max(m.Abandoned, head.LSN)
		if now.System != m.Position.System {
			m.Abandoned = 0
		}
	} else if now.Timeline != m.Position.Timeline {
		why.broken = interrupted(m, "the source has failed over during a copy")
	} else if !now.SameRun(m.Position) {
		why.broken = interrupted(m, "the source has restarted during a copy")
	}
	m.Position = now
	m.Publication = c.state.Publication
	m.Answered = max(m.Answered, head.Bounds.First-1)
	return newSession(o, c, m, head.Bounds, slot.Confirmed, why), nil
}

// claim waits until no other capturer uses the slot. One that writes to another log is a problem, because
// this log then gets no changes.
func (o *opener) claim(ctx context.Context) (pgsource.Slot, error) {
	began := time.Now()
	fed := began // when the log last had all that the slot had confirmed
	patience := 2 * o.Poll
	if o.created && o.empty { // the source may still serve this capturer's last connection
		patience = retractTimeMax
	}
	pauses := retry.Backoff{Min: pauseMin, Max: o.Poll}
	for {
		claimed, err := pgstream.Claim(ctx, o.replication, o.source.ObjectName())
		if err != nil {
			return pgsource.Slot{}, err
		}
		slot, err := o.conn.Slot(ctx)
		if err != nil {
			return slot, err
		}
		if slot.Foreign {
			return slot, fmt.Errorf("replication slot %s belongs to another database or program: check the database in the source's address, or give the capture another name", slot.Name)
		}
		o.board.holds(slot)
		if claimed && !slot.Active {
			return slot, nil
		}
		head, err := o.head(ctx)
		if err != nil {
			return slot, err
		}
		if slot.Confirmed <= head.LSN {
			fed = time.Now()
		}
		switch {
		case time.Since(fed) > patience: // a new slot is ahead of the log until its first manifest
			taken := fmt.Errorf("replication slot %s is used by a capturer that writes to another log: stop that one, or give this sink or capture another name", slot.Name)
			if o.empty {
				return slot, taken
			}
			o.board.enter(Standby, taken.Error())
		case slot.Confirmed <= head.LSN && time.Since(began) > o.Poll/4: // the source needs a moment to notice that a capturer has ended
			o.board.enter(Standby, "")
		}
		if pauses.Wait(ctx) != nil {
			return slot, ctx.Err()
		}
	}
}

// gap returns why the slot does not have all changes after the log's position, or "".
func (o *opener) gap(ctx context.Context, head *capture.Head, now capture.Position, slot pgsource.Slot, state *pgsource.State) (string, error) {
	if head.Manifest == nil {
		return "the log has no position", nil
	}
	then := head.Manifest.Position
	then.LSN = head.LSN
	passed, err := pgstream.Passed(ctx, o.replication, now, then)
	switch {
	case err != nil:
		return "", err
	case then.System != now.System || then.Database != now.Database:
		return "the source is another database", nil
	case !passed:
		return "the source has lost changes that the log has", nil
	case !slot.Exists:
		return "the replication slot is gone", nil
	case slot.Lost:
		return "the source has given up the replication slot", nil
	case slot.Confirmed > head.LSN:
		return "the replication slot is ahead of the log", nil
	case state.Publication != head.Manifest.Publication:
		return "the publication was dropped", nil
	case state.MayOmit(&head.Manifest.Catalog):
		return errMayOmit.Error(), nil
	case !now.SameRun(then) && unprovable(head, slot.Confirmed):
		return "the source has restarted, and may have been restored", nil
	case o.spoiled.manifest == head.Manifest.ID && o.spoiled.reason != "":
		return o.spoiled.reason, nil
	case now.SameRun(then) || slot.Confirmed <= head.Witness.At:
		return "", nil
	}
	// The source may have been restored, and will not send the witness. So the slot's position is the only proof,
	// and only if a capturer has confirmed it.
	moved, err := capture.Reader{Log: o.Log, Name: o.Name}.Skips(ctx, head.Bounds, slot.Confirmed)
	if err != nil {
		return "", fmt.Errorf("read capture %s from the log: %w", o.Name, err)
	}
	if moved {
		return "the source has restarted, and somebody else has moved the replication slot", nil
	}
	return "", nil
}

// replace creates a new slot, and returns its position.
func (o *opener) replace(ctx context.Context, old pgsource.Slot, c *catalog, reason string) (capture.LSN, error) {
	name := o.source.ObjectName()
	if old.Exists {
		if err := pgstream.DropSlot(ctx, o.replication, name); err != nil {
			return 0, err
		}
		o.board.holds(pgsource.Slot{})
	}
	if c.state.Publication == 0 {
		if c.setup != nil {
			return 0, c.setup
		}
		return 0, fmt.Errorf("the source has no publication %s: run waltz source check", name)
	}
	o.Logger.Info("creating the replication slot, which waits for the source's open transactions", "slot", name, "reason", reason)
	position, err := pgstream.CreateSlot(ctx, o.replication, name, c.state.Database.Version)
	o.created = o.created || err == nil
	return position, err
}

// retract drops what it has created for a capture that has never begun. The slot would hold WAL forever,
// and the publication could fail migrations.
func (o *opener) retract(ctx context.Context) (err error) {
	if !o.created && !o.published || !o.empty {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, retractTimeMax)
	defer cancel()
	defer o.hangUp(ctx)
	if o.conn, err = o.source.Connect(ctx); err != nil {
		return err
	}
	if o.replication, err = o.source.ConnectReplication(ctx); err != nil {
		return err
	}
	slot, err := o.claim(ctx)
	if err != nil {
		return err
	}
	if _, err := o.head(ctx); err != nil || !o.empty { // another capturer may have begun
		return err
	}
	if o.published {
		_, err = o.conn.DropPublication(ctx)
	}
	if o.created && slot.Exists {
		err = errors.Join(err, pgstream.DropSlot(ctx, o.replication, slot.Name))
	}
	return err
}

// interrupted returns the tables whose copies may have rows that a failover or a restore has undone.
func interrupted(m *capture.Manifest, reason string) map[int64]string {
	broken := map[int64]string{}
	for i := range m.Tables {
		if t := &m.Tables[i]; unfinished(t) || t.Repairs != nil {
			broken[t.ID] = reason
		}
	}
	return broken
}
