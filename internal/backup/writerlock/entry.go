package writerlock

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"time"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

const (
	objectName = "writer"
	renewEvery = 10 * time.Second
	// watchFor is the time within which a running writer changes its token, or its head.
	watchFor = 15 * time.Second
	// deadAfter is the age of a last write from which nobody watches. It allows for skewed clocks.
	deadAfter = 2 * backup.ClockSlack
	// askEvery is the pause between two questions to a log that is still acquiring its lock.
	askEvery = 50 * time.Millisecond
)

// ErrOtherWriter means that another copy of the log writes the archive, or has written it last.
var ErrOtherWriter = errors.New("the archive has another writer")

// offeredToken ends the refusal of a log that an assignment would help.
var offeredToken = regexp.MustCompile(` --writer ([0-9a-f]{16})\b`)

// TokenIn returns the token for [Assign] that the text of a refusal names, or "". Servers tell only that text.
func TokenIn(refusal string) string {
	if match := offeredToken.FindStringSubmatch(refusal); match != nil {
		return match[1]
	}
	return ""
}

// entry is the object "writer", as JSON.
type entry struct {
	Token   string    `json:"token"`
	Number  int64     `json:"number"`
	Running bool      `json:"running"`
	Mount   string    `json:"mount,omitempty"` // see mountOf
	Place   string    `json:"place"`           // for people
	At      time.Time `json:"at"`

	Lineage   string    `json:"lineage,omitempty"` // only physical copies of a database share it
	Tables    string    `json:"tables,omitempty"`  // changes when a dump is loaded into the same database
	Endpoints []string  `json:"endpoints,omitempty"`
	Promoted  time.Time `json:"promoted,omitzero"` // the latest promotion that a writer has had

	recovered bool // its database has a new timeline, which nobody has confirmed
}

// readEntry returns the zero value if the object is missing or damaged.
func readEntry(ctx context.Context, s backup.Store) (e entry, err error) {
	data, err := s.Get(ctx, objectName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, fmt.Errorf("read %s in %s: %w", objectName, s, err)
	}
	_ = json.Unmarshal(data, &e) // see above
	return e, nil
}

func (e entry) write(ctx context.Context, s backup.Store) error {
	e.At = time.Now().UTC()
	data, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return s.Replace(ctx, objectName, data)
}

// watch reports whether another process is writing the archive. It waits only if that is possible.
// e is the entry that was just read, and own the caller's mount.
func watch(ctx context.Context, s backup.Store, e entry, own string) (live bool, err error) {
	head, err := oldHead(ctx, s)
	isOwn := own != "" && e.Mount == own // a database's entry has no mount
	stopped := !e.Running || isOwn || time.Since(e.At) > deadAfter
	if err != nil || stopped && head == nil {
		return false, err
	}
	if end, ends := ctx.Deadline(); ends && time.Until(end) < watchFor {
		return false, fmt.Errorf("the last writer of %s may still run, and it takes %s to find that out", s, watchFor)
	}
	if err := retry.Sleep(ctx, watchFor); err != nil {
		return false, fmt.Errorf("watch for %s whether the last writer of %s still runs: %w", watchFor, s, err)
	}
	laterHead, headErr := oldHead(ctx, s)
	later, err := readEntry(ctx, s)
	return later.Number != e.Number || laterHead != nil && !bytes.Equal(head, laterHead), errors.Join(headErr, err)
}

// oldHead returns the head if a release without tokens has written it lately, and otherwise nil.
func oldHead(ctx context.Context, s backup.Store) ([]byte, error) {
	head, err := s.Get(ctx, archive.HeadName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s in %s: %w", archive.HeadName, s, err)
	}
	if o, err := backup.DecodeOutline(head); err == nil && o.Heartbeat == nil && time.Since(o.Complete().Time()) < deadAfter {
		return head, nil
	}
	return nil, nil
}

// Assign gives an archive to the log whose refusal names the token. It returns [ErrOtherWriter] while
// the present writer runs.
func Assign(ctx context.Context, s backup.Store, token string) error {
	if _, err := backup.ReadOutline(ctx, s); errors.Is(err, backup.ErrNoBackup) {
		return err
	}
	e, err := stoppedWriter(ctx, s)
	if err != nil {
		return err
	}
	return entry{Token: token, Number: e.Number + 1, Promoted: e.Promoted, Place: "the log with the token " + token}.write(ctx, s)
}

// CheckStopped returns [ErrOtherWriter] while any process writes an archive. That can take 15 seconds.
func CheckStopped(ctx context.Context, s backup.Store) error {
	_, err := stoppedWriter(ctx, s)
	return err
}

func stoppedWriter(ctx context.Context, s backup.Store) (entry, error) {
	e, err := readEntry(ctx, s)
	if err != nil {
		return e, err
	}
	live, err := watch(ctx, s, e, "")
	if err == nil && live {
		err = fmt.Errorf("%w, which is running: %s. Nothing was changed. If that is a copy of the log, stop it first", ErrOtherWriter, e)
	}
	return e, err
}

func (e entry) String() string {
	if e.Token == "" {
		return "a release before 0.5.0"
	}
	return fmt.Sprintf("%s, as of %s", e.Place, e.At.Format(time.RFC3339))
}

// CheckClient returns an error if a store is an archive with a writer, and the log of c was refused
// as one. A backup in another process must not write there for such a log. It waits for the decision
// of a log that has just started.
func CheckClient(ctx context.Context, s backup.Store, c *waltz.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*watchFor)
	defer cancel()
	e, _ := readEntry(ctx, s) // the backup itself reports a store or a log that is unreachable
	for e.Token != "" {
		switch r, _ := backup.AskServers(ctx, c, true); {
		case r != nil && r.Conflict != "":
			return errors.New(r.Conflict)
		case r == nil || !r.Undecided || retry.Sleep(ctx, askEvery) != nil:
			return nil
		}
	}
	return nil
}
