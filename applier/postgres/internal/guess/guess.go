// Package guess predicts the command tags of handlers' statements, so that Exec need not wait for them.
//
// A batch may commit only after an attempt in which every guess was right. Its handlers have then seen
// what they would have seen by waiting. After a wrong guess, the next attempt guesses the tags that the
// last one has got. Most handlers ignore their tags, so for them the second attempt is always right. But if
// a statement's tag keeps varying, each batch would run twice. So such a statement waits for its tags in more and
// more batches.
package guess

import (
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// attemptsMax is the number of attempts with guesses. The next one waits for each tag.
	attemptsMax = 3
	// textBytesMax limits the texts that a Memory or a Batch knows. Further ones wait.
	textBytesMax = 1 << 20
	// tagsMax limits the tags that an attempt keeps for the next one. Each takes about 32 bytes.
	tagsMax = 1 << 17
	// doubtMax limits the batches in which a text waits after a wrong guess.
	doubtMax = 1024
)

// Memory has what earlier batches have found out. Its zero value is ready, and it is safe for concurrent use.
type Memory struct {
	mu     sync.Mutex
	habits map[string]habit
	bytes  int
}

// habit is what is known of one text.
type habit struct {
	last  pgconn.CommandTag // the zero value if there was none
	waits bool              // its tags depend on the guesses
	doubt int               // grows with each batch that it has made run twice, and shrinks with each other one
	pause int               // the number of further batches in which it waits
}

// learn counts a batch by its first attempt.
func (h *habit) learn(wrong bool) {
	switch {
	case wrong:
		h.pause = h.doubt
		h.doubt = min(4*h.doubt+1, doubtMax)
	case h.pause > 0:
		h.pause--
	default:
		h.doubt /= 2
	}
}

func (m *Memory) load(query string) habit {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.habits[query]
}

func (m *Memory) store(query string, h habit) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.habits == nil || m.bytes > textBytesMax { // some handlers write their values into the text
		m.habits = map[string]habit{}
		m.bytes = 0
	}

	if _, known := m.habits[query]; !known {
		m.bytes += len(query)
	}
	m.habits[query] = h
}

// Batch has the guesses of all attempts at one batch. Only one goroutine uses it. A nil Batch never guesses.
type Batch struct {
	memory   *Memory
	texts    map[string]*text
	bytes    int
	attempts int // that have ended

	calls   int // in this attempt
	guessed bool
	wrong   bool
}

type text struct {
	habit
	paused bool // in this batch
	calls  int
	before []pgconn.CommandTag // the true tags of the last attempt, in order
	tags   []pgconn.CommandTag // those of this attempt
	wrong  bool
}

// Begin returns the guesses for a new batch.
func (m *Memory) Begin() *Batch { return &Batch{memory: m, texts: map[string]*text{}} }

// Call is one call of Exec. The zero value has no guess, and ignores its answer.
type Call struct {
	Guess   pgconn.CommandTag
	Guessed bool // otherwise the caller must wait

	batch *Batch
	text  *text
}

// Next begins a call. After a wrong guess, a handler may loop where it otherwise would not. So the
// caller must end the attempt if [Batch.Wrong] holds for long.
func (b *Batch) Next(query string) Call {
	if b == nil {
		return Call{}
	}
	t := b.texts[query]
	if t == nil {
		if b.bytes > textBytesMax {
			return Call{}
		}
		t = &text{habit: b.memory.load(query)}
		t.paused = t.pause > 0
		b.texts[query] = t
		b.bytes += len(query)
	}

	c := Call{Guess: t.last, batch: b, text: t}
	if t.calls < len(t.before) {
		c.Guess = t.before[t.calls]
	}
	c.Guessed = c.Guess != pgconn.CommandTag{} && !t.waits && !t.paused && b.attempts < attemptsMax

	t.calls++
	b.calls++
	b.guessed = b.guessed || c.Guessed
	return c
}

// Answer takes the true tag. Calls must get their answers in order.
func (c Call) Answer(tag pgconn.CommandTag) {
	if c.text == nil {
		return
	}

	c.text.last = tag
	if c.batch.calls <= tagsMax {
		c.text.tags = append(c.text.tags, tag)
	}
	if c.Guessed && tag != c.Guess {
		c.text.wrong = true
		c.batch.wrong = true
	}
}

// Guessed reports whether this attempt has made a guess.
func (b *Batch) Guessed() bool { return b != nil && b.guessed }

// Wrong reports whether an answer has shown a guess of this attempt to be wrong.
func (b *Batch) Wrong() bool { return b != nil && b.wrong }

// Calls returns the number of calls in this attempt.
func (b *Batch) Calls() int { return b.calls }

// EndAttempt stores what an attempt has found out, and prepares the next one.
func (b *Batch) EndAttempt() {
	if b == nil {
		return
	}

	b.attempts++
	for query, t := range b.texts {
		t.waits = t.waits || t.wrong && b.attempts >= attemptsMax
		if b.attempts == 1 {
			t.learn(t.wrong)
		}
		b.memory.store(query, t.habit)
		*t = text{habit: t.habit, paused: t.paused, before: t.tags}
	}

	b.calls = 0
	b.guessed = false
	b.wrong = false
}
