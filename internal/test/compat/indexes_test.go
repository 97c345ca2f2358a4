//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// beforeIndexes is the last commit without indexes. Unlike thirdRelease, it knows the fence.
const beforeIndexes = "22c138ce"

// A release that knows no indexes writes until one with indexes takes over. That is then rolled
// back, and added again.
func TestAddedIndex(t *testing.T) {
	t.Parallel()
	now := find(t, checkout)
	for _, commit := range []string{thirdRelease, beforeIndexes} {
		t.Run(commit, func(t *testing.T) {
			old := withoutIndexes(t, commit)
			onDatabases(t, func(t *testing.T, newDB func() string) {
				_, log := startLog(t, now, t.TempDir())
				db := newDB()
				before := startService(t, old, log, db)
				after := takeOverUnderLoad(t, before, now.application(t, "members"), log, db)
				_, err := try(patient(t), old, log, db, dbtest.FreeAddress(t))
				require.ErrorContains(t, err, "has changed the index members.email, which this program would leave incomplete")

				run(t, now.waltz(t), "service", "fence", "members", "--without", "members.email,members.team", "--log", log, "--db", db)
				status, _, _ := request(patient(t), "POST", "http://"+after.address+"/members", "", savedMember(1, "fenced", 0))
				require.NotEqual(t, http.StatusOK, status)
				if commit == thirdRelease { // it does not know the fence
					require.ErrorContains(t, before.Wait(patient(t)), "exit status 1")
					require.Positive(t, before.said("this service has appended a kind that this instance does not know"))
				}
				before = startService(t, old, log, db)
				before.post(http.StatusOK, "/members", "", savedMember(1, "rolled back", 2))
				awaitRows(t, before.daemon, db, "SELECT team FROM members WHERE email = 'rolled back'", "2")
				before.stop(t)

				after = startService(t, now.application(t, "members"), "-fence", "1", log, db)
				after.post(http.StatusConflict, "/members", "", savedMember(2, "rolled back", 0))
				requireTeams(t, after, db)
			})
		})
	}
}

// An instance without the index is fenced but runs, and is the only one to apply another program's
// transaction.
func TestOldInstanceAppliesNothingWithoutEntries(t *testing.T) {
	t.Parallel()
	old := withoutIndexes(t, beforeIndexes)
	now := find(t, checkout)
	onDatabases(t, func(t *testing.T, newDB func() string) {
		_, log := startLog(t, now, t.TempDir())
		db := newDB()
		before := startService(t, old, log, db)
		before.post(http.StatusOK, "/members", "", savedMember(1, "ann", 0))
		startService(t, now.application(t, "members"), log, db).stop(t)

		client, err := waltz.Dial(patient(t), log, waltz.Options{})
		require.NoError(t, err)
		defer client.Close()
		_, err = client.Append(patient(t), 0, waltz.Transaction{
			Header: waltz.NewKind[any]("saved").Header, Data: []byte(savedMember(2, "bob", 0)),
			Locks: []waltz.Lock{
				waltz.LockName("members").Int(2).Append(),
				waltz.LockName("members.email").Text("bob").Append(),
				waltz.LockName("members.team").Text("0").Append(),
			},
		})
		require.NoError(t, err)
		require.ErrorContains(t, before.Wait(patient(t)), "exit status 1")
		require.Positive(t, before.said("index members."))
		require.Equal(t, []string{"ann"}, selectRows(t, db, "SELECT email FROM members"))

		after := startService(t, now.application(t, "members"), log, db)
		require.JSONEq(t, "[1,2]", after.get("/teams/0"))
		after.post(http.StatusConflict, "/members", "", savedMember(3, "bob", 0))
	})
}

// withoutIndexes builds the application members with a release that has no indexes.
func withoutIndexes(t *testing.T, commit string) string {
	source, err := filepath.Abs("members/main.go")
	require.NoError(t, err)
	return find(t, commit).build(t, "members", source)
}

const teams = 3

func savedMember(id int64, email string, team int64) string {
	return fmt.Sprintf(`{"Members":[{"ID":%d,"Email":%q,"Team":"%d"}]}`, id, email, team%teams)
}

// takeOverUnderLoad starts a release with indexes, while the old one adds and changes members. The
// new one tries to take each address that the old one is about to use.
func takeOverUnderLoad(t *testing.T, before *instance, program, log, db string) *instance {
	address := dbtest.FreeAddress(t)
	post := func(to, body string) bool {
		status, _, _ := request(patient(t), "POST", "http://"+to+"/members", "", body)
		return status == http.StatusOK
	}
	var next atomic.Int64
	var load sync.WaitGroup
	for range 4 {
		load.Go(func() {
			for ok := true; ok; {
				n := next.Add(1)
				ok = post(before.address, savedMember(n%500, fmt.Sprint("m", n), n/7))
			}
		})
	}
	for next.Load() < 300 {
		before.get("/readyz")
	}
	after := &instance{daemon: start(t, program, log, db, address), t: t, address: address}
	after.serves(t, "http://"+address+"/readyz")
	require.Zero(t, after.said("a fill begins again"))
	last := next.Load()
	for n := last - 20; n < last+20; n++ {
		post(address, savedMember(1000+n, fmt.Sprint("m", n), n))
	}
	load.Wait()
	requireTeams(t, after, db)
	require.Empty(t, selectRows(t, db, "SELECT email FROM members GROUP BY email HAVING count(*) > 1"))
	awaitRows(t, after.daemon, db, "SELECT (SELECT count(*) FROM waltz_index_entries) - 2 * (SELECT count(*) FROM members)", "0")
	return after
}

func requireTeams(t *testing.T, i *instance, db string) {
	t.Helper()
	for team := range teams {
		var listed []string
		for _, id := range decode[[]int64](t, i.get(fmt.Sprint("/teams/", team))) {
			listed = append(listed, fmt.Sprint(id))
		}
		require.ElementsMatch(t, selectRows(t, db, fmt.Sprintf("SELECT id FROM members WHERE team = '%d'", team)), listed)
	}
}
