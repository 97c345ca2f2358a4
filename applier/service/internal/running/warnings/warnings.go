// Package warnings logs each warning of a service once, and collects its risks and alarms for waltz status.
package warnings

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Log is a logger that can also warn once. All methods may be called concurrently.
type Log struct {
	*slog.Logger
	given   sync.Map // of Topic
	count   atomic.Int32
	repeats sync.Map // a *repeat for each text
	alarms  chan Alarm

	mu    sync.Mutex
	risks []string

	wrongResult atomic.Pointer[string]
}

// Topic identifies a warning.
type Topic struct{ What, About string }

// topicsMax limits the topics that are remembered. Further ones are not logged.
const topicsMax = 10_000

// New returns a Log that writes to a logger.
func New(logger *slog.Logger) *Log { return &Log{Logger: logger, alarms: make(chan Alarm, alarmsMax)} }

// First reports whether a topic is new, and remembers it.
func (l *Log) First(t Topic) bool {
	if _, given := l.given.Load(t); given || l.count.Load() >= topicsMax {
		return false
	}
	if _, given := l.given.LoadOrStore(t, true); given {
		return false
	}
	l.count.Add(1)
	return true
}

// Once logs a warning, unless one on the same topic was logged before.
func (l *Log) Once(what, about, text string, args ...any) {
	if l.First(Topic{what, about}) {
		l.Warn(text, args...)
	}
}

// Alarm is proof of a mistake whose transactions are committed. It makes the status bad until an operator accepts it.
type Alarm struct{ Subject, Text string }

// alarmsMax limits the alarms that wait to be stored. Further ones are only logged.
const alarmsMax = 64

// Raise logs an alarm, once for each subject, and passes it to [Log.Alarms]. text must have no values of rows.
func (l *Log) Raise(subject, text string) {
	if !l.First(Topic{"alarm", subject}) {
		return
	}

	l.Error(text)
	select {
	case l.alarms <- Alarm{subject, text}:
	default:
	}
}

// Alarms has the alarms that are not stored yet.
func (l *Log) Alarms() <-chan Alarm { return l.alarms }

type repeat struct {
	period atomic.Int64 // of its last line
	times  atomic.Int64
}

// Repeated logs a warning that every request may cause, once in each period of ten seconds. Each line says how many
// warnings it stands for. text must be a constant.
func (l *Log) Repeated(text string, args ...any) {
	known, _ := l.repeats.LoadOrStore(text, new(repeat))
	r := known.(*repeat)
	r.times.Add(1)

	if period := time.Now().Unix() / 10; r.period.Swap(period) != period {
		l.Warn(text, append(args, "times", r.times.Swap(0))...)
	}
}

// These limits keep a heartbeat small.
const (
	risksMax = 5
	riskMax  = 400
)

// Risk remembers a warning for waltz status. It logs nothing.
func (l *Log) Risk(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = fmt.Sprintf("%.*s", riskMax, text)
	if len(l.risks) < risksMax && !slices.Contains(l.risks, text) {
		l.risks = append(l.risks, text)
	}
}

// NoteWrongResult remembers the first place whose result can be wrong, for waltz status. It logs nothing.
func (l *Log) NoteWrongResult(text string) { l.wrongResult.CompareAndSwap(nil, &text) }

// WrongResult returns that place, or "".
func (l *Log) WrongResult() string {
	if text := l.wrongResult.Load(); text != nil {
		return *text
	}
	return ""
}

// Risks returns the first risks.
func (l *Log) Risks() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.risks)
}
