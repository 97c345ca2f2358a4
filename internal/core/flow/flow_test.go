package flow_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// TestTranscripts runs testdata/*.txt. Each file shows what the replicas of a session get.
// These are the commands:
//
//	begin last=4 window=200   a session begins; a replica may leave so many bytes unanswered
//	add s1 last=4             a replica can take appends, and its log ends here
//	append last=6             new records; each has 100 bytes
//	committed last=6
//	next s1                   all steps for a replica until one of them must wait
//	found s1 last=5           the records that such a step has asked for
//	answer s1 last=6          the replica has synced everything up to here
//	refuse s1 full [late] [epoch=0]
//	                          the storage did not take the last message, or refuses by its answer
//	remove s1
//	tick                      time has passed
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := &world{}
		datadriven.RunTest(t, path, w.run)
	})
}

type world struct {
	flow     *flow.Flow
	last     txn.ID
	replicas []*flow.Progress
	asked    flow.Group // what the last Read step asked for
	out      strings.Builder
}

const stamp = 9

var refusals = map[string]error{"full": session.ErrFull, "busy": session.ErrBusy, "other": errors.New("it is broken")}

func frame(first, last txn.ID) (f record.Frame) {
	for id := first; id <= last; id++ {
		f = record.Append(f, &record.Record{ID: id, Stamp: stamp, Data: make([]byte, 100-record.HeaderSize)}, nil)
	}
	return f
}

func (w *world) run(t *testing.T, d *datadriven.TestData) string {
	w.out.Reset()
	last, window := int64(0), 0
	d.MaybeScanArgs(t, "last", &last)
	d.MaybeScanArgs(t, "window", &window)
	id := txn.ID(last)
	var p *flow.Progress
	for _, one := range w.replicas {
		if len(d.CmdArgs) > 0 && one.Storage() == d.CmdArgs[0].Key {
			p = one
		}
	}
	switch d.Cmd {
	case "begin":
		*w = world{flow: flow.New(window), last: id}
		w.flow.Begin(stamp, id, 3)
	case "add":
		w.replicas = append(w.replicas, w.flow.Add(d.CmdArgs[0].Key, id))
	case "remove":
		w.flow.Remove(p)
	case "append":
		w.flow.Append(frame(w.last+1, id), id)
		w.last = id
	case "committed":
		w.flow.Committed(id)
	case "next":
		w.next(p)
	case "found":
		w.asked.Frame, w.asked.Last = frame(w.asked.Prev+1, id), id
		w.flow.Found(p, w.asked)
	case "answer":
		w.flow.Answered(p, id)
	case "refuse":
		w.refuse(t, d, p)
	case "tick":
		fmt.Fprintf(&w.out, "answers are missing: %t\n", w.flow.Tick())
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
	w.show()
	return w.out.String()
}

func (w *world) refuse(t *testing.T, d *datadriven.TestData, p *flow.Progress) {
	epoch, refuse := p.Epoch(), w.flow.NotTaken
	d.MaybeScanArgs(t, "epoch", &epoch)
	if d.HasArg("late") {
		refuse = w.flow.Refused
	}
	if !refuse(p, epoch, refusals[d.CmdArgs[1].Key]) {
		fmt.Fprintf(&w.out, "%s has failed\n", p.Storage())
	}
}

func (w *world) next(p *flow.Progress) {
	for {
		step := w.flow.Next(p)
		switch step.Do {
		case flow.Send:
			fmt.Fprintf(&w.out, "send %d to %d behind %d of session %d\n", step.Frame.TrustedID(), step.Last, step.Prev, step.PrevStamp)
			continue
		case flow.Read:
			w.asked = step.Group
			fmt.Fprintf(&w.out, "read %d to %d\n", step.Prev+1, step.Last)
		default:
			fmt.Fprintln(&w.out, [...]string{flow.Nothing: "nothing", flow.Await: "await an answer", flow.PauseBusy: "pause, it is busy", flow.PauseFull: "pause, it is full"}[step.Do])
		}
		return
	}
}

// show prints the state of all replicas and of the queue.
func (w *world) show() {
	for _, p := range w.replicas {
		state := "behind"
		switch {
		case p.Gone():
			state = "gone"
		case p.Current():
			state = "current"
		}
		fmt.Fprintf(&w.out, "%s: %s, answered %d, %d bytes unanswered", p.Storage(), state, p.Took(), p.Unanswered())
		if p.Full() != nil {
			fmt.Fprint(&w.out, ", full")
		}
		if p.Silent() > 0 {
			fmt.Fprintf(&w.out, ", silent for %d", p.Silent())
		}
		fmt.Fprintln(&w.out)
	}
	half := func(fulfils func(string) bool) bool {
		n := 0
		for _, p := range w.replicas {
			if fulfils(p.Storage()) {
				n++
			}
		}
		return n > len(w.replicas)/2
	}
	fmt.Fprintf(&w.out, "queue: %d bytes, kept %d", w.flow.Bytes(), w.flow.KeptBytes())
	if err := w.flow.Stalled(half); err != nil {
		fmt.Fprintf(&w.out, ", stalled: %v", err)
	}
	fmt.Fprintln(&w.out)
}
