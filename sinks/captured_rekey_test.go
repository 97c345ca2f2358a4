package sinks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAMirrorGetsAnotherKeyInTheTarget(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	const views = `
  - { view: scores, materialized: true, sql: "SELECT a, b, sum(v) AS v FROM likes GROUP BY a, b" }
  - { view: days, sql: "SELECT a, due FROM plans" }`
	onDatabases(t, func(t *testing.T, db string) {
		a := newWatched(t, db, views, `CREATE TABLE likes (id serial PRIMARY KEY, a int, b int, v int);
			CREATE TABLE plans (id int PRIMARY KEY, a int, due date); INSERT INTO plans VALUES (1, 2, 'infinity');
			ALTER TABLE likes REPLICA IDENTITY FULL; ALTER TABLE plans REPLICA IDENTITY FULL;
			INSERT INTO likes (a, b, v) VALUES (1, 1, 1), (1, 1, 2), (2, 2, 3), (2, 2, 4), (NULL, 3, 5), (4, 4, 6)`)
		log := waltztest.New(t, 1).Client()
		a.startOn(applier.FromClient(log))
		copied := func(table string) bool {
			head, err := capture.Reader{Log: log, Name: capture.Name(a.sink.Name())}.Head(t.Context())
			require.NoError(t, err)
			return head.Manifest.Find(capture.TableName{Name: table}).Copy.After != capture.BeforeLog
		}
		a.commit("UPDATE likes SET v = 7 WHERE v = 6")
		a.commit("DELETE FROM likes WHERE v IN (1, 4, 5); ALTER TABLE likes DROP id, ADD PRIMARY KEY (b, a); INSERT INTO likes VALUES (5, 5, 8)")
		require.Equal(t, "2 3 7 8", a.answer("SELECT v FROM scores ORDER BY a"))
		a.commit("UPDATE likes SET a = 9 WHERE v = 2; DELETE FROM likes WHERE v = 7")
		require.Equal(t, "3 8 2", a.answer("SELECT v FROM scores ORDER BY a"))
		require.False(t, copied("likes"))

		a.commit("ALTER TABLE plans DROP id, ADD PRIMARY KEY (a)")
		require.Equal(t, !strings.HasPrefix(db, "postgres"), copied("plans"), "an unstorable value needs a copy")
	})
}
