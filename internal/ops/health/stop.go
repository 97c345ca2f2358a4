package health

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/waltz"
)

// stopFinding returns the finding for a partition that an error has stopped.
func (in *inspector) stopFinding(ctx context.Context, v *View, r driver.Row, code string) Finding {
	f := Finding{Level: Bad, About: fmt.Sprint("partition ", r.Partition), Command: v.repair}
	if code == viewstate.CodeSecondView {
		f.Text, f.Command = in.explainSecondView(v)
		return f
	}

	next := r.HighWaterMark + 1
	if end := endOf(in.ends, r.Partition); !v.Foreign && end != nil && next <= *end {
		f.Transaction = position(r.Partition, next)
	}
	if f.Transaction != "" && in.isVoid(ctx, r.Partition, next) {
		f.Text = fmt.Sprintf("It has stopped before transaction %d, which is void now. Start it again.", next)
		f.Command = v.start
		return f
	}
	if code == viewstate.CodeDiscarded {
		f.Text = fmt.Sprintf("It has stopped before transaction %d, which was discarded since. Start it again.", next)
		f.Command = v.start
		return f
	}

	cause := ". The log output of its process says more"
	if text := v.causeOfStop(ctx, r.Partition, next); text != "" {
		cause = ": " + text
	}
	f.Text = fmt.Sprintf("It has stopped before transaction %d (%s)%s. Remove the cause, and start it again.", next, code, cause)
	switch {
	case v.repair != "":
		f.Text += " This tries again, and says what helps if it fails:"
	case r.Code == applier.CodeEscape:
		f.Text += " A handler has sent SQL that is not allowed there, so the transaction is not at fault."
	case v.kind == "view" && r.Code != "" && v.fit.Verdict == viewfit.Fits:
		f.Text += " If the transaction itself is wrong, and must count for no reader, declare it void first; each view that has applied it then needs a rebuild:"
		f.Command = in.voidCommand(r.Partition, next)
		f.Runbook = runbook.DeadLetters
	}
	return f
}

func position(p waltz.Partition, id waltz.ID) string { return fmt.Sprintf("%d:%d", p, id) }

// isVoid reports whether a transaction is known to be void. A long search continues with the next check.
func (in *inspector) isVoid(ctx context.Context, p waltz.Partition, id waltz.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, in.o.Timeout/16)
	defer cancel()
	records, err := in.voids.From(ctx, p, id)
	if err != nil || len(records) == 0 {
		return false
	}
	found, err := in.o.Client.Fetch(ctx, p, []waltz.ID{id})
	return err == nil && records.Has(&found[0])
}

// causeOfStop returns what a process has said about the transaction that has ended it, or "".
func (v *View) causeOfStop(ctx context.Context, p waltz.Partition, id waltz.ID) (cause string) {
	subject := heartbeat.Subject{Kind: heartbeat.Kind(v.kind), Name: v.Name, Version: v.Version}
	_ = viewdb.With(v.place.Address, func(db viewdb.DB) error { // the finding is right without the cause
		beats, err := heartbeat.Read(ctx, sqltable.Standard(db.Pool), db.Dialect, subject)
		for _, b := range beats {
			cause = cmp.Or(cause, b.CauseAt(p, id))
		}
		return err
	})
	return cause
}
