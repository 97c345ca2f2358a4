package captured

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
)

func TestLifeOfASink(t *testing.T) {
	onTargets(t, 10, func(r *rig) {
		s := r.source
		s.copyChunk(4)
		s.book(5, 1, 8)
		sink := r.start()
		r.await("the first rows", func() bool {
			copies := r.status().Copies
			r.wantNothing()
			return len(copies) == 2 && copies[0].Rows == 4
		})
		s.book(6, 9)
		r.await("a transaction during the copy", func() bool { return r.newest().LSN == s.lsn })
		r.wantNothing()
		sink.stop()
		sink = r.start()
		r.settle()
		if status := r.status(); status.Version != 1 || status.Position != s.lsn || status.PositionTime.Unix() != int64(s.lsn) {
			r.Errorf("after a resumed copy at %s: %+v", s.lsn, status)
		}

		before := s.total()
		s.beginCopy(debits, true)
		s.writeManifest()
		s.book(7, 2, 3)
		s.copyChunk(4)
		r.await("a second version", func() bool {
			begun := r.status().NewVersion == 2
			r.wantTotal(before)
			return begun
		})
		r.settle()
		r.wantInherited(true, false)

		sink.stop()
		r.file.columns = []string{"id", "amount", "note"}
		r.start()
		r.await("a version with another column", func() bool { return r.status().Version == 3 })
		s.book(0, 4)
		r.settle()
		r.wantInherited(false, false)
	})
}

func TestDropAllLeavesNothing(t *testing.T) {
	onTargets(t, 3, func(r *rig) {
		sink := r.start()
		r.settle()
		r.source.beginCopy(debits, true)
		r.source.writeManifest()
		r.await("a second version", func() bool { return r.status().NewVersion == 2 })
		sink.stop()
		r.must(r.store.DropAll(r.ctx))
		for _, table := range []string{r.store.control, r.store.positions, "m_debits__v1", "m_debits__v2", "balance"} {
			if exists, err := sqlcatalog.On(sqltable.Standard(r.db), r.store.dialect).Exists(r.ctx, table); exists || err != nil {
				r.Errorf("%s: exists %t, %v", table, exists, err)
			}
		}
	})
}

// Instances come and go while the source changes and its tables are copied again. The total only grows, so a step
// back in time would show.
func TestReadersSeeOnlyCommittedStates(t *testing.T) {
	testrun.Long(t)
	onTargets(t, 12, func(r *rig) {
		random := rand.New(rand.NewPCG(1, 2))
		s := r.source
		sinks := []instance{r.start(), r.start()}
		reading, stop := context.WithCancel(r.ctx)
		var reader sync.WaitGroup
		defer reader.Wait()
		defer stop()
		reader.Go(func() {
			for last := 0; retry.Sleep(reading, waitMin/4) == nil; {
				total, err := r.read()
				if err == nil && total < last {
					r.Errorf("readers have gone back from %d to %d", last, total)
				}
				last = max(last, total)
			}
		})
		for step := range testrun.Size(60, 120, 5000) {
			s.book(100+step, random.IntN(20), random.IntN(20))
			switch n := random.IntN(20); {
			case n < 2:
				s.beginCopy(random.IntN(2), n == 0)
				s.writeManifest()
			case n < 4:
				sinks[n%2].stop()
				sinks[n%2] = r.start()
			case n == 4:
				r.await("a version", func() bool { return r.status().Version+r.status().NewVersion > 0 })
				r.must(r.store.request(r.ctx, new(Rebuild)))
			case n == 5:
				r.settle()
			default:
				s.copyChunk(8)
			}
			s.answer()
			_ = retry.Sleep(r.ctx, waitMin)
		}
		r.settle()
	})
}

func TestLargeTransactionAndTruncate(t *testing.T) {
	testrun.Long(t)
	onTargets(t, 3, func(r *rig) {
		s := r.source
		s.partSize = 4096
		r.start()
		r.settle()
		ids := make([]int, pieceChanges*3/4)
		for i := range ids {
			ids[i] = i
		}
		s.book(2, ids...)
		r.settle()
		s.rows = [2]map[int]int{{1: 9}, {1: -9}}
		s.lsn++
		s.commit(capture.Change{Op: capture.Truncate, Table: s.manifest.Tables[credits].ID}, s.change(capture.Put, credits, 1),
			capture.Change{Op: capture.Truncate, Table: s.manifest.Tables[debits].ID}, s.change(capture.Put, debits, 1))
		r.settle()
	})
}

func TestViewsThatFailInDifferentPieces(t *testing.T) {
	testrun.Long(t)
	r := newRig(t, "postgresql", 3)
	for _, table := range []string{"credits", "debits"} {
		r.file.views = append(r.file.views, rules.Derived{
			Name: "share_of_" + table, Materialized: true, SQL: "SELECT id, 1 / (abs(amount) - 77) AS share FROM m_" + table + " WHERE id = 0",
		})
	}
	r.source.partSize = 4096
	r.start()
	r.settle()
	ids := make([]int, pieceChanges+1)
	for i := range ids {
		ids[i] = i
	}
	r.source.book(77, ids...)
	r.settle()
	for _, view := range r.file.views[1:] {
		if _, err := r.db.Exec("SELECT * FROM " + view.Name); err == nil || !strings.Contains(err.Error(), "is broken") {
			t.Errorf("%s: %v", view.Name, err)
		}
	}
}

func TestBacklogWithSeveralManifests(t *testing.T) {
	r := newRig(t, "sqlite", 6)
	s := r.source
	sink := r.start()
	r.settle()
	sink.stop()
	for i := range 3 {
		s.book(20+i, i)
		s.beginCopy(debits, true)
		s.writeManifest()
		s.copyChunk(4 + 2*i)
	}
	r.start()
	r.settle()
	r.wantInherited(true, false)
	if v := r.newest(); v.Version != 2 {
		t.Errorf("version %d, want only one more", v.Version)
	}
}

func TestExactMirrorIgnoresAnotherSinksCopy(t *testing.T) {
	r := newRig(t, "sqlite", 6)
	s := r.source
	r.start()
	r.settle()
	before := s.total()
	s.beginCopy(credits, false)
	s.writeManifest()
	s.rows[credits][1] = 50 // the copy is ahead of the stream
	s.copyChunk(3)
	r.await("the copy is passed", func() bool { return r.newest().Record == s.manifest.ID })
	r.wantTotal(before)
}

func TestLostLog(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(r *rig){
		"trimmed": func(r *rig) {
			r.source.book(30, 1)
			r.source.writeManifest()
			r.source.log.first.Store(int64(r.source.manifest.ID))
		},
		"trimmed within a transaction": func(r *rig) {
			s := r.source
			c := capture.Commit{LSN: s.lsn + 1, Manifest: s.manifest.ID, FirstPart: s.append(capture.KindPart, []byte{1})}
			sink := r.start()
			r.await("the part is passed", func() bool { return len(sink.Partitions()) > 0 && sink.Partitions()[0].HighWaterMark == c.FirstPart })
			sink.stop()
			s.lsn++
			s.append(capture.KindCommit, c.Append(nil))
			s.writeManifest()
			s.log.first.Store(int64(c.FirstPart) + 1)
		},
		"replaced": func(r *rig) { r.source = newSource(newLog("second"), 8) },
		"restored": func(r *rig) {
			s := r.source
			s.log = &testLog{Log: s.log.Restore("second", s.manifest.ID, waltz.None)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "sqlite", 6)
			sink := r.start()
			r.settle()
			r.source.book(20, 2)
			r.settle()
			sink.stop()
			lose(r)
			sink = r.start()
			r.await("a second version", func() bool { return r.status().NewVersion == 2 })
			r.wantTotal(38)
			r.settle()
			r.wantInherited(false, false)
			r.await("the log is released", func() bool { return sink.Needed() == r.source.manifest.ID })
		})
	}
}

func TestDroppedColumn(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	s := r.source
	sink := r.start()
	r.settle()
	s.manifest.Tables[debits].Columns[1].Name = "value"
	s.beginCopy(debits, true)
	s.writeManifest()
	s.book(9, 1)
	r.await("a problem", func() bool { return strings.Contains(r.status().Problem, "no column amount") })
	sink.stop()
	sink = r.start()
	r.await("the problem after a restart", func() bool { return sink.Status().State == Stopped })
	r.wantTotal(10)
	s.manifest.Tables[debits].Columns[1].Name = "amount"
	s.beginCopy(debits, true)
	s.writeManifest()
	r.settle()
	r.await("no problem", func() bool { return r.status().State == Following })
}

func TestRebuildAfterAValueThatDoesNotFit(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	s := r.source
	r.start()
	r.settle()
	wrong := s.change(capture.Put, debits, 1)
	wrong.Cells[1].Value = []byte("secret")
	s.commit(s.change(capture.Delete, credits, 1), wrong)
	r.await("a problem", func() bool { return r.status().Problem != "" })
	if problem := r.status().Problem; !strings.Contains(problem, `"amount"`) || strings.Contains(problem, "secret") {
		t.Errorf("problem: %s", problem)
	}
	r.wantTotal(10)
	s.book(9, 1)
	ended := make(chan error, 1)
	go func() { ended <- r.store.AwaitRebuild(r.ctx, new(Rebuild), slog.New(slog.DiscardHandler)) }()
	r.await("the rebuild", func() bool {
		s.finishCopies()
		return len(ended) > 0
	})
	r.must(<-ended)
	r.wantTotal(17)
}

func TestRebuildAlone(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	var rebuild Rebuild
	if err := r.store.AwaitRebuild(r.ctx, &rebuild, nil); !errors.Is(err, ErrNotRunning) {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- r.runner().Rebuild(r.ctx, &rebuild) }()
	r.await("the rebuild", func() bool {
		r.source.finishCopies()
		return len(ended) > 0
	})
	r.must(<-ended)
	r.wantTotal(10)
	if status := r.status(); status.State != NotRunning {
		t.Errorf("afterwards: %+v", status)
	}
}

func TestInstancesWithDifferentFilesDontTakeTurns(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	old := r.start()
	r.settle()
	r.file.columns = []string{"id", "amount", "note"}
	r.start()
	r.await("the old instance yields", func() bool { return strings.Contains(old.Status().Problem, "another file") })
	// The old instance may have added a version of its own, between the end of its first and the start of the new one.
	begun := r.newest().Version
	r.source.book(8, 1)
	r.settle()
	if v := r.newest(); v.Version != begun || len(v.Mirrors[0].Columns) != len(r.file.columns) {
		t.Errorf("version %d has %v, and version %d was begun for %v", v.Version, v.Mirrors[0].Columns, begun, r.file.columns)
	}
}

func TestMistakeEndsTheFirstStart(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	r.exec("CREATE TABLE balance (n int)")
	if err := r.runner().Run(r.ctx); err == nil || !strings.Contains(err.Error(), "SINK030") {
		t.Errorf("got %v", err)
	}
}

// A check that finds no version, and then the tables that another instance has just filled, fails.
func TestAnotherInstancesStartIsNoMistake(t *testing.T) {
	t.Parallel()
	overtake := func(r *rig) error {
		other := r.start()
		r.settle()
		other.stop()
		return errors.New("SINK030 the table has rows")
	}
	t.Run("before the capturer starts", func(t *testing.T) {
		r := newRig(t, "sqlite", 4)
		r.must(r.runner().Prepare(r.ctx, func() error { return overtake(r) }, func(error) bool { return false }))
	})
	t.Run("before the first version", func(t *testing.T) {
		r := newRig(t, "sqlite", 4)
		runner := r.runner()
		bind := runner.Bind
		runner.Bind = func(c *capture.Catalog, version int, _ ...binding.Invalid) (*Bound, error) {
			b, err := bind(c, version)
			b.Check = func(context.Context, *registry.Registry) error { return overtake(r) }
			return b, err
		}
		r.must(runner.runUntil(r.ctx, func(*position) bool { return true }))
		r.wantTotal(10)
	})
}

func TestEditOfViewsKeepsTheVersion(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	sink := r.start()
	r.settle()
	sink.stop()
	triesOut := func() (tried bool) {
		tryOut := func() error {
			tried = true
			return nil
		}
		r.must(r.runner().Prepare(r.ctx, tryOut, func(error) bool { return false }))
		return tried
	}
	if triesOut() {
		t.Error("an unchanged file needs the source to start")
	}
	r.file.views = append(r.file.views, rules.Derived{Name: "counted", Materialized: true, SQL: "SELECT count(*) AS n FROM m_debits"})
	if !triesOut() {
		t.Error("an edited file is not checked against the source")
	}
	r.start()
	var n int
	r.await("the new view", func() bool { return r.db.QueryRow("SELECT n FROM counted").Scan(&n) == nil })
	if v := r.newest(); n != 4 || v.Version != 1 {
		t.Errorf("%d rows in version %d", n, v.Version)
	}
}

func TestReaderBlocksTheSwap(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	r := newRig(t, "postgresql", 4)
	s := r.source
	r.start()
	r.settle()
	r.exec("GRANT SELECT ON m_debits TO PUBLIC")
	r.exec("CREATE SCHEMA theirs; CREATE VIEW theirs.own AS SELECT id, amount FROM m_debits")
	reader, err := r.db.Begin()
	r.must(err)
	_, err = reader.Exec("SELECT * FROM balance")
	r.must(err)
	s.manifest.Tables[debits].Columns[1].Type = capture.Type{Schema: "pg_catalog", Name: "int8", SQL: "bigint", Modifier: -1}
	s.beginCopy(debits, true)
	s.writeManifest()
	s.finishCopies()
	r.await("the swap is tried", func() bool { return r.status().State == Publishing })
	s.book(9, 1)
	r.await("the new version is applied meanwhile", func() bool { return r.newest().LSN == s.lsn })
	r.wantTotal(10)
	r.must(reader.Rollback())
	r.settle()
	r.exec("SELECT * FROM theirs.own")
	var granted bool
	r.must(r.db.QueryRow("SELECT has_table_privilege('public', 'm_debits', 'SELECT')").Scan(&granted))
	if !granted {
		t.Error("a privilege is lost")
	}
}

func TestAManifestBetweenPartsKeepsThem(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	s := r.source
	sink := r.start()
	r.settle()
	s.lsn += 10
	s.rows[credits][0] = 7
	s.rows[debits][0] = -7
	credit, debit := s.change(capture.Put, credits, 0), s.change(capture.Put, debits, 0)
	first := s.append(capture.KindPart, credit.Append(nil))
	s.manifest.FirstPart = first
	s.manifest.ID = s.append(capture.KindManifest, []byte(encode(&s.manifest)))
	r.await("the sink has the manifest", func() bool { return sink.Needed() >= first-1 })
	s.log.first.Store(int64(sink.Needed()))

	commit := capture.Commit{LSN: s.lsn, Manifest: s.manifest.ID, FirstPart: first, Tail: debit.Append(nil)}
	last := s.append(capture.KindCommit, commit.Append(nil))
	if sink.Needed() > first && sink.Needed() < last {
		t.Fatalf("the sink needs the log from %d on, but the first part is %d", sink.Needed(), first)
	}
	r.await("the log is released", func() bool { return sink.Needed() == last })
	r.wantTotal(16)
}

func TestAVersionWhosePartsAreTrimmedIsNoParent(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	s := r.source
	sink := r.start()
	r.settle()
	first := s.append(capture.KindPart, []byte("trimmed"))
	s.manifest.FirstPart = first
	s.writeManifest()
	r.settle()
	sink.stop()
	s.manifest.FirstPart = 0
	s.log.first.Store(int64(first + 1))
	commit := capture.Commit{LSN: s.lsn, Manifest: s.manifest.ID, FirstPart: first}
	s.append(capture.KindCommit, commit.Append(nil))
	s.book(7, 0)
	r.start()
	r.await("a second version", func() bool { return r.status().NewVersion >= 2 })
	r.wantInherited(false, false)
	r.settle()
}

func TestViewsThatWereEditedDuringACopyAreChecked(t *testing.T) {
	r := newRig(t, "sqlite", 4)
	sink := r.start()
	r.await("a version", func() bool { return r.status().NewVersion == 1 })
	sink.stop()
	r.file.refusal = errors.New("the view has another meaning")
	sink = r.start()
	r.source.do(r.source.finishCopies)
	r.await("the sink is done", func() bool { return sink.Status().State == Stopped || sink.Status().State == Following })
	r.wantNothing()
	sink.stop()
	r.file.refusal = nil
	r.start()
	r.settle()
}
