package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// Unknown counts the unfinished tasks of a reaction that may or may not have the wanted subject.
type Unknown struct {
	Service  string `json:"service"`
	Reaction string `json:"reaction"`
	Reason   string `json:"reason"`
	Tasks    int    `json:"tasks"`
}

// The reasons of an [Unknown].
const (
	noField    = "the reaction names no field of a JSON cause as its subject: set ReactionOptions.Subject, or choose other reactions with --reaction"
	unreadable = "the cause lacks the subject's field, or can't be read: see waltz log read"
	unlisted   = "a fan-out has not listed all its rows yet: repeat the command when it has"
	ambiguous  = "the row's key is this number, which may stand for something else: if the row is meant, add --reaction"
)

// subject is what the log says about the subject of a task.
type subject struct {
	text    string
	unknown string // the reason, or ""
	assumed bool   // text is the key of a row, and the program has not named that as the subject
}

// subjectSource is where a reaction has its subjects.
type subjectSource struct {
	field    *reaction.SubjectField // nil if no program has named one
	recorded bool                   // the tasks are for rows or instants
	dropped  bool                   // no task runs, or none can have a subject, so an unknown subject does not matter

	subscribed bool
}

func (t *Set) sourceOf(ctx context.Context, c *waltz.Client, l reaction.Lane) (s subjectSource, _ error) {
	name := [2]string{l.Service, l.Reaction}
	if known, ok := t.sources[name]; ok {
		return known, nil
	}
	x, err := t.index(ctx, t.ServiceOf(l))
	if err != nil {
		return s, err
	}
	claim, err := backlog.CompleteClaim(ctx, c, x, l)
	if err != nil {
		return s, err
	}
	s.subscribed = claim.Subscribed()
	s.recorded = claim.Source != "" && !s.subscribed
	s.dropped = s.subscribed || backlog.Releases(ctx, x, x.Service()).Ignores(l.Reaction)
	id, err := x.LastSubjectField(ctx, l)
	if err != nil {
		return s, err
	}
	if s.field, err = backlog.FetchSubjectField(ctx, backlog.Records(c, x), x.Set().First(), id); err != nil {
		return s, err
	}
	t.sources[name] = s
	return s, nil
}

func (s subjectSource) read(cause *waltz.Committed) subject {
	if s.recorded {
		text, known := cmp.Or(s.field, &reaction.SubjectField{}).OfDue(cause.Data)
		if !known || cause.Header != reaction.Header {
			return subject{unknown: unlisted}
		}
		return subject{text: text, assumed: s.field == nil}
	}
	if s.field == nil {
		return subject{unknown: noField}
	}
	if text, known := s.field.OfData(cause.Data); known {
		return subject{text: text}
	}
	return subject{unknown: unreadable}
}

func (t *Set) fetchSubject(ctx context.Context, c *waltz.Client, task reaction.Task) (subject, error) {
	ctx, cancel := t.o.Limit(ctx)
	defer cancel()
	source, err := t.sourceOf(ctx, c, task.Lane)
	if err != nil || source.field == nil && !source.recorded {
		return subject{unknown: noField}, err
	}
	all, err := c.Fetch(ctx, task.Partition, []waltz.ID{task.ID})
	if errors.Is(err, waltz.ErrCorrupt) {
		return subject{unknown: unreadable}, nil
	}
	if err != nil {
		return subject{}, err
	}
	return source.read(&all[0]), nil
}

// SubjectOf returns the subject of a task. It is "" if the task has none, or if the subject is unknown.
func (t *Set) SubjectOf(ctx context.Context, c *waltz.Client, task reaction.Task) (string, error) {
	s, err := t.fetchSubject(ctx, c, task)
	return s.text, err
}

// matches reports whether an unfinished task has the subject that the options want, and remembers the answer.
func (t *Set) matches(task reaction.Task, s subject) bool {
	if t.o.Subject == "" {
		return true
	}
	if _, err := notation.LockNumber(s.text); err == nil && s.assumed && s.text == t.o.Subject && t.o.Reaction == "" {
		s.unknown = ambiguous
	}
	if s.unknown != "" {
		t.countUnknown(task.Lane, s.unknown)
		return false
	}
	if s.text == t.o.Subject {
		t.matched[task] = true
	}
	return t.matched[task]
}

func (t *Set) countUnknown(l reaction.Lane, reason string) {
	if t.sources[[2]string{l.Service, l.Reaction}].dropped {
		return
	}
	i := slices.IndexFunc(t.unknown, func(u Unknown) bool {
		return u.Service == t.ServiceOf(l) && u.Reaction == l.Reaction && u.Reason == reason
	})
	if i < 0 {
		i = len(t.unknown)
		t.unknown = append(t.unknown, Unknown{Service: t.ServiceOf(l), Reaction: l.Reaction, Reason: reason})
	}
	t.unknown[i].Tasks++
}

// Unknown returns the tasks that the searches so far have left out, because their subjects are not known.
func (t *Set) Unknown() []Unknown { return t.unknown }

// MatchDead searches the dead-lettered tasks for those of [Options.Subject].
func (t *Set) MatchDead(ctx context.Context, c *waltz.Client, status func(line string)) error {
	var failed error
	read := 0
	err := t.each(ctx, t.inRange, func(l reaction.Listed) bool {
		read++
		status(fmt.Sprintf("reading the subject of dead-lettered task %d", read))
		var s subject
		if s, failed = t.fetchSubject(ctx, c, l.Task); failed == nil {
			t.matches(l.Task, s)
		}
		return failed == nil
	})
	return errors.Join(err, failed)
}

// Match searches all unfinished tasks for those of [Options.Subject], and returns the open ones. Those come
// first, so a task that is dead-lettered during the search is found, too.
func (t *Set) Match(ctx context.Context, c *waltz.Client, status func(line string)) (OpenList, error) {
	open, err := t.FindOpen(ctx, c, math.MaxInt, status)
	if err != nil {
		return open, err
	}
	return open, t.MatchDead(ctx, c, status)
}
