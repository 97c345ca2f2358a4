package resume

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// Plan is what is held, and what follows if the holds end.
type Plan struct {
	Held []Hold `json:"held"` // in the order of their steps

	Tasks     []OpenTasks `json:"tasks"`      // that will run
	MoreTasks bool        `json:"more_tasks"` // the search has stopped early
	// OtherServices have reactions that a promotion lets run, too. Their tasks are in other databases.
	OtherServices []string `json:"other_services"`
	Erased        []string `json:"erased"` // the IDs of the people whose keys will be destroyed
	// OtherErasers are the services that a promotion may let destroy keys, too. Only their programs know whose.
	OtherErasers []string `json:"other_erasers"`
	Receivers    []string `json:"receivers"` // subscriptions, as SERVICE/NAME
	// NewKeys are the reactions whose lost tasks get other idempotency keys than they had, as SERVICE/NAME.
	NewKeys []string `json:"new_keys"`
	// Timers are paused before the first step, each until a call for its service has waited for the effects.
	Timers []string `json:"timers"` // as SERVICE/NAME

	NotChecked []string `json:"not_checked"`

	toPause        []reaction.Lane // of Timers
	timersOfOthers []string        // those of Timers whose services this call does not check
	elsewhere      []string        // the services that can be held, if the database has only views with handlers
}

// What can be held, in the order of the steps.
const (
	heldDatabase  = "database"
	heldArchive   = "archive"
	heldKeys      = "keys"
	heldReactions = "reactions"
	heldTimers    = "timers"
)

// Hold is one reason why something waits. It has either a Step or a Remedy.
type Hold struct {
	What    string `json:"what"`
	Service string `json:"service,omitempty"`
	Why     string `json:"why"`
	Step    string `json:"step,omitempty"`   // with which the command ends it
	Remedy  string `json:"remedy,omitempty"` // with which only an operator can end it

	end func(context.Context) error // nil if an earlier step ends it, or none does
	// blocks means that the former production may still run, and no step can find out. So no later step is done.
	blocks bool
}

func (h Hold) concernsSame(other Hold) bool {
	return h.What == other.What && h.Service == other.Service
}

func (h Hold) automatic() bool { return h.Step != "" }

func (h Hold) String() string {
	what := h.What
	if h.Service != "" {
		what += " of " + h.Service
	}
	if h.automatic() {
		return fmt.Sprintf("%s: %s\n    resume will: %s", what, h.Why, h.Step)
	}
	return fmt.Sprintf("%s: %s\n    you must: %s", what, h.Why, h.Remedy)
}

// OpenTasks counts the open tasks of a reaction, with the timers that are not due yet.
type OpenTasks struct {
	Service  string `json:"service"`
	Reaction string `json:"reaction"`
	Open     int    `json:"open"`
}

// peopleShown limits the IDs in the text. The JSON has all.
const peopleShown = 20

func (p *Plan) String() string {
	follows := xslices.Map(p.Tasks, func(t OpenTasks) string {
		return fmt.Sprintf("%s/%s runs, with %s", t.Service, t.Reaction, plural.Count(t.Open, "open task"))
	})
	if p.MoreTasks {
		follows = append(follows, "further tasks run, which were not counted")
	}
	if len(p.Timers) > 0 {
		follows = append(follows, "these timers are paused first, each until resume has waited for the effects of its service: "+strings.Join(p.Timers, ", "))
	}
	if len(p.OtherServices) > 0 {
		follows = append(follows, "the promotion also lets the reactions of "+strings.Join(p.OtherServices, ", ")+" run, except for timers: check their open tasks first")
	}
	if n := len(p.Erased); n > 0 {
		shown := fmt.Sprintf("%q", p.Erased[:min(n, peopleShown)])
		if n > peopleShown {
			shown += " and others"
		}
		follows = append(follows, "erasures destroy the keys of "+plural.People(n)+" for good: "+shown)
	}
	for _, service := range p.OtherErasers {
		follows = append(follows, "the promotion lets "+service+" destroy the keys of the people whom this log erases: resume in its own executable lists them")
	}
	if len(p.NewKeys) > 0 {
		follows = append(follows, strings.Join(p.NewKeys, ", ")+": the log has gone back to before the switch to stable keys, which came with an upgrade of Waltz. "+
			"So a request from before that switch gets a new idempotency key when it is sent again, and a provider may act twice. Discard such tasks first")
	}
	if len(p.Receivers) > 0 {
		follows = append(follows, strings.Join(p.Receivers, ", ")+": "+reaction.ReceiverWarning)
	}

	same := func(line string) string { return line }
	return section("held", p.Held, Hold.String) + section("what follows", follows, same) + section("not checked", p.NotChecked, same)
}

// section returns a title with its indented entries, or "" if there are none.
func section[T any](title string, entries []T, text func(T) string) string {
	if len(entries) == 0 {
		return ""
	}
	return title + ":\n  " + xslices.Join(entries, "\n  ", text) + "\n"
}
