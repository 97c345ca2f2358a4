package health

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/ops/sinkstate"
)

// noteOtherStart notes that the file's version began elsewhere in the log than the file says.
func (in *inspector) noteOtherStart(ctx context.Context, v *View, sink sinkstate.Sink) {
	if v.Behind == nil || v.Foreign { // the log does not answer, or is another one
		return
	}

	flags, err := sink.OtherStart(ctx, in.o.Client)
	switch {
	case err != nil:
		v.Findings = append(v.Findings, notChecked(checkStart, fmt.Sprintf("Its start is not checked: %v.", err)))
	case flags != "":
		v.notice("", "Its tables began elsewhere in the log than the file's start. To apply that, run "+in.source.Command("rebuild")+" "+flags)
	}
}

// findUnpromoted tells the active version of each sink about a later version that only needs its promotion.
func (in *inspector) findUnpromoted() {
	for i := range in.Views {
		active := &in.Views[i]
		if active.kind != "sink" || active.Role != Active {
			continue
		}

		for _, next := range in.named(active.Name) {
			byHand := next.Role == Building && !next.replacing // a rebuild promotes its own version
			usable := !next.Stopped && !next.Paused && !next.Foreign
			if byHand && usable && next.Applied > active.Applied {
				active.unpromoted = next
			}
		}
	}
}

// addUnpromoted says that readers are left with an old state, because nobody has promoted the next version.
func (v *View) addUnpromoted(symptom string) {
	const text = "%s. Version %d is further, but readers don't see it until you promote it:"
	v.add(Bad, fmt.Sprintf(text, symptom, v.unpromoted.Version), v.unpromoted.promote)
}
