package health

import (
	"context"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// Letter is an open dead letter.
type Letter struct {
	View      string             `json:"view"`
	Version   int                `json:"version"`
	Partition waltz.Partition    `json:"partition"`
	ID        waltz.ID           `json:"id"`
	State     driver.LetterState `json:"state"`
	Kind      string             `json:"kind"`
	Key       string             `json:"key"`
	Code      string             `json:"code"`
	Cause     string             `json:"cause"`
	Attempts  int                `json:"attempts"`
	FailedAt  time.Time          `json:"failed_at"`
	Show      string             `json:"show"` // the commands
	Retry     string             `json:"retry"`
	Discard   string             `json:"discard"`
}

// The limits of a source's letters. waltz dead list prints more.
const (
	lettersMax          = 50
	lettersPerPartition = 10 // so that what is held behind one letter does not hide other partitions
)

func (in *inspector) addLetters(ctx context.Context, db driver.Letters, v *View) error {
	if in.source.Only != "" {
		return nil
	}
	listed := false
	for _, r := range v.rows {
		room := min(r.Open, lettersPerPartition, lettersMax-len(in.Letters))
		if room < r.Open && !listed {
			text := fmt.Sprintf("Only the first dead letters of %s version %d are shown. To list all:", v.Name, v.Version)
			listed = true
			in.add(Note, text, "waltz dead list "+v.flags)
		}
		if room == 0 {
			continue
		}
		page, err := db.List(ctx, r.Ref, applier.LetterQuery{Limit: room})
		if err != nil {
			return fmt.Errorf("read waltz_dead_letters: %w", err)
		}
		for _, l := range page {
			one := fmt.Sprintf("%s --partition %d --id %d", v.flags, r.Partition, l.ID)
			in.Letters = append(in.Letters, Letter{
				View: r.Name, Version: v.Version, Partition: r.Partition, ID: l.ID, State: l.State, Kind: l.Kind, Key: l.Key,
				Code: l.Code, Cause: Shortened(l.Text), Attempts: l.Attempts, FailedAt: l.FailedAt,
				Show:    "waltz dead show " + one,
				Retry:   "waltz dead retry " + one + " --wait 1m",
				Discard: "waltz dead discard " + one + ` --reason "${WHY:?}"`,
			})
		}
	}
	return nil
}
