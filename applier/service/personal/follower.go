package personal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/extension"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/waltz"
)

// markRows each have a position in the log, up to which the table has all erasures.
const markRows = "mark."

var errRewound = keytable.Unavailable(errors.New("their database has lost commits, so the erasures are repeated"))

type swap = keytable.Swap

// follower carries the erasures of the log into the table, and checks that each committed Text has its key.
//
// The log is the authority. An erasure commits together with its partition's mark, so a table that goes back in time
// asks for the erasure again. Each instance follows, and none depends on reactions, which wait after a restore.
//
// A build that is not admitted destroys nothing, and neither does a log that has another log's table. Their erasures
// wait in memory, where they make the people unreadable for this instance only.
type follower struct {
	keytable.Table
	vault      *Vault
	options    *service.Options
	checkEvery time.Duration
	locked     error // why a plan or a command can't use the keys

	erasing []waltz.Header
	headers []waltz.Header // of the kinds that erase or have sealed values
	marks   []string       // the name of each partition's row

	reread   atomic.Bool                // an operator has confirmed a corrected function, so the marks prove nothing
	foreign  atomic.Bool                // the last claim has found that the table is another log's
	progress []atomic.Pointer[progress] // nil while a partition is not followed
}

// progress says that the table and erased have all erasures up to seen, as long as the table's mark is at least stored.
type progress struct {
	seen, stored  waltz.ID
	behind        bool      // it has not reached the end of the log once
	erased        *sync.Map // the rows whose erasure waits
	size, waiting int       // how many those are, and how many of them have a key
	wake          func()    // makes the follower check the mark now
}

func newFollower(v *Vault, o *service.Options, checkEvery time.Duration) *follower {
	f := &follower{vault: v, options: o, checkEvery: checkEvery, headers: []waltz.Header{}}
	for _, k := range v.host.Program.Kinds {
		if slices.ContainsFunc(v.erasures, func(e Erasure) bool { return e.kind == k.Type }) {
			f.erasing = append(f.erasing, k.Header)
		} else if has[Text](k.Type) || has[Token](k.Type) {
			f.headers = append(f.headers, k.Header)
		}
	}
	slices.Sort(f.erasing)
	f.headers = append(f.headers, f.erasing...)

	f.marks = f.marksOf(v.host.Log.LogID())
	f.progress = make([]atomic.Pointer[progress], len(f.marks))
	return f
}

// marksOf names the marks for a log. Another log or realm, or another list of erasing kinds, is read from its start.
func (f *follower) marksOf(logID string) (all []string) {
	v := f.vault
	reader := fmt.Appendf(nil, "%s %q %s %d", f.options.Name, v.declared.Realm, logID, f.erasing)
	if len(v.declared.Erasing) > 1 {
		reader = fmt.Appendf(reader, " %q", v.declared.Erasing)
	}

	for p := range v.host.Log.Partitions() {
		if p == 0 || v.host.Program.Spread || len(v.host.Program.Followed) > 0 {
			all = append(all, fmt.Sprintf("%s%.16x.%d", markRows, sha256.Sum256(reader), p))
		}
	}
	return all
}

func (f *follower) run(ctx context.Context, in extension.Instance) {
	var all sync.WaitGroup
	defer all.Wait()
	repeat := func(name string, work func(succeeded func()) error) {
		all.Go(func() {
			job := retry.Job{Name: name, Logger: f.options.Logger, Pauses: retry.Backoff{Min: 20 * time.Millisecond, Max: f.checkEvery}}
			defer job.Reset()
			for ctx.Err() == nil {
				_ = job.Wait(ctx, model.Recovered(func() error { return work(job.Reset) }))
			}
		})
	}
	regularly := func(name string, check func(context.Context) error) {
		repeat(name, func(succeeded func()) (err error) {
			for err = check(ctx); err == nil; err = check(ctx) {
				succeeded()
				_ = retry.Sleep(ctx, f.checkEvery) // if ctx has ended, the next check fails
			}
			return err
		})
	}

	for p := range waltz.Partition(len(f.marks)) {
		repeat("erase personal data", func(succeeded func()) error { return f.follow(ctx, p, in, succeeded) })
	}
	regularly(heartbeat.JobFindKeys, f.checkMissing)
	regularly(heartbeat.JobDestroyKeys, f.checkOwner)
	regularly(heartbeat.JobOpenValues, func(ctx context.Context) error { return f.checkOpens(ctx, in.Admitted()) })
}

// Get is like that of the table, but the erasures that wait count as done.
func (f *follower) Get(ctx context.Context, names ...string) (map[string]string, error) {
	return f.getAfter(ctx, f.followed(), names)
}

func (f *follower) followed() (all []*progress) {
	for p := range f.progress {
		if at := f.progress[p].Load(); at != nil {
			all = append(all, at)
		}
	}
	return all
}

func (f *follower) getAfter(ctx context.Context, reached []*progress, names []string) (map[string]string, error) {
	rows, err := f.Table.Get(ctx, names...)
	for _, at := range reached {
		for _, name := range names {
			if _, waits := at.erased.Load(name); waits && err == nil {
				rows[name] = keytable.Erased
			}
		}
	}
	return rows, err
}

// getAll returns any number of rows, as the table has them.
func (f *follower) getAll(ctx context.Context, names []string) (map[string]string, error) {
	all := map[string]string{}
	for page := range slices.Chunk(names, keytable.PageRows) {
		rows, err := f.Table.Get(ctx, page...)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, rows)
	}
	return all, nil
}

// current reads the marks in one statement with the keys, so it never returns a key that a failover has revived.
func (f *follower) current(ctx context.Context, names ...string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, f.options.RequestMax)
	defer cancel()
	reached, err := parallel.Collect(ctx, len(f.marks), 16, f.catchUp)
	if err != nil {
		return nil, keytable.Unavailable(fmt.Errorf("wait for the log's erasures: %w", err))
	}

	rows, err := f.getAfter(ctx, reached, slices.Concat(names, f.marks))
	for p, at := range reached {
		if err == nil && parseMark(rows[f.marks[p]]).id < at.stored {
			at.wake()
			return nil, errRewound
		}
	}

	// With an outdated master secret, everybody's key would seem to be missing.
	_, wrongSecret := f.vault.masters.root(rows)
	return rows, cmp.Or(err, wrongSecret)
}

func (f *follower) catchUp(ctx context.Context, p waltz.Partition) (*progress, error) {
	pauses := retry.Backoff{Min: 200 * time.Microsecond, Max: 50 * time.Millisecond}
	ends, err := f.vault.host.Log.Ends(ctx, p)
	for ; err == nil; err = pauses.Wait(ctx) {
		if at := f.progress[p].Load(); at != nil && at.seen >= ends[0].ID {
			return at, nil
		}
	}
	return nil, err
}

// noteMissing lets the status know of lost keys. A copy of the log must not raise an alarm in production.
func (f *follower) noteMissing(ctx context.Context, texts []Text) error {
	if f.foreign.Load() {
		return nil
	}
	return f.Write(ctx, missingSwaps(texts)...)
}
