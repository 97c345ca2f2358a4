package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const typedSource = `
CREATE TYPE mood AS ENUM ('sad', 'o''k?', 'happy');
CREATE TABLE t (id int PRIMARY KEY, b bool, price numeric(10,2), n numeric, r real, d date, at timestamptz, tm time, u uuid,
	j jsonb, tags text[], grid int[], moods mood[], ip inet, m mood, raw bytea, span interval);
INSERT INTO t VALUES (1, true, 0.10, 1.50, 1.1, '2026-01-02', '2026-01-01 00:00Z', '09:30', 'abcdef00-0000-4000-8000-000000000001',
	'{"a":1}', '{a,"b \"c",NULL,"NULL",""}', '{{1,2},{3,4}}', '{sad}', '10.0.0.1', 'happy', '\xff00', '1 day');
INSERT INTO t (id, price, m) VALUES (2, 0.20, 'sad'), (3, 0, 'o''k?'), (4, NULL, 'sad')`

const typedSink = `sink: %s
source: { postgres: %q, log: %q }
target: %q
derived:
  - { view: kept, materialized: true, sql: SELECT * FROM t }
  - { view: plain, sql: SELECT * FROM kept }
  - { view: kept_sums, materialized: true, sql: %[5]q }
  - { view: plain_sums, sql: %[5]q }
`

const typedSums = `WITH x AS (SELECT * FROM t) SELECT count(*) AS id, count(*) > 1 AS many, coalesce(sum(price), 0) AS total,
	sum(price * 1.5) AS gross, avg(id) AS mean, max(at) AS latest, min(d) AS earliest, max(r) AS r FROM x`

func TestReportsHaveTheTypesOfACapturedSource(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newCapturedShop(t, "")
	s.exec(typedSource)
	targets := map[string]string{
		"types_pg": servers.PostgreSQL(t).NewDatabase(t), "types_my": servers.MariaDB(t).NewDatabase(t), "types_lite": sqliteFile(t),
	}
	dir := t.TempDir()
	for name, target := range targets {
		s.file = filepath.Join(dir, name+".yaml")
		text := fmt.Appendf(nil, typedSink, name, s.address, "file://"+dir+"/log", target, typedSums)
		require.NoError(t, os.WriteFile(s.file, text, 0o600))
		defer new(*s).removeCapture()
	}
	address := dbtest.FreeAddress(t)
	ctx, stop := context.WithCancel(t.Context())
	var process sync.WaitGroup
	process.Go(func() {
		assert.NoError(t, run(ctx, []string{"sink", "run", dir, "--http-listen", address}, strings.NewReader(""), t.Output(), t.Output()))
	})
	defer process.Wait()
	defer stop()

	// The sinks are built side by side, so the first one can take as long as all together. The checks
	// begin afterwards, because the gateway limits the time of each read.
	buildMax := time.Duration(len(targets)) * processGiveUp
	for name := range targets {
		poll.EventuallyWithT(t, func(t *assert.CollectT) {
			_, body := get(t, "http://"+address+"/v1/reports/"+name+"/kept")
			assert.Contains(t, body, `"complete"`)
		}, buildMax, 250*time.Millisecond)
	}

	for name := range targets {
		base := "http://" + address + "/v1/reports/" + name + "/"
		answers := func(path string, status int, want string) {
			t.Helper()
			code, body := get(t, base+path)
			assert.Equal(t, status, code, "%s/%s: %s", name, path, body)
			assert.Contains(t, body, want, "%s/%s", name, path)
		}
		ids := func(path string) (all []int) {
			for next := base + path + "&limit=1"; next != "http://"+address; {
				var page struct {
					Next string
					Rows []struct{ ID int }
				}
				code, body := get(t, next)
				require.Equal(t, http.StatusOK, code, "%s: %s", next, body)
				require.NoError(t, json.Unmarshal([]byte(body), &page))
				for _, row := range page.Rows {
					all = append(all, row.ID)
				}
				next = "http://" + address + page.Next
			}
			return all
		}
		answers(name+"__t", http.StatusNotFound, "serves no report")
		for _, view := range []string{"kept", "plain"} {
			row := `[{"id":1,"b":true,"price":"0.10","n":"1.5","r":1.1,"d":"2026-01-02","at":"2026-01-01T00:00:00.000000Z","tm":"09:30:00",` +
				`"u":"abcdef00-0000-4000-8000-000000000001","j":{"a":1},"tags":["a","b \"c",null,"NULL",""],"grid":[[1,2],[3,4]],"moods":["sad"],` +
				`"ip":"10.0.0.1","m":"happy","raw":"/wA=","span":"1 day"}]`
			sums := `[{"id":4,"many":true,"total":"0.30","gross":"0.450","mean":"2.5","latest":"2026-01-01T00:00:00.000000Z","earliest":"2026-01-02","r":1.1}]`
			for filter := range strings.FieldsSeq(`b=true price=0.1 n=1.500 r=1.1 d=2026-01-02 at=2026-01-01T01:00:00%2B01:00 tm=9:30:00.0
				u=ABCDEF00-0000-4000-8000-000000000001 ip=10.0.0.1 ip=10.0.0.1/32 m=happy raw=/wA= span=1+day moods=` + url.QueryEscape("{sad}")) {
				answers(view+"?where."+filter, http.StatusOK, row)
			}
			answers(view+"_sums?where.id=4&where.many=true&where.total=0.3&where.gross=0.45&where.mean=2.5&where.latest=2026-01-01T00:00:00Z", http.StatusOK, sums)
			for filter := range strings.FieldsSeq("price=0.101 r=1.1001 ip=10.0.0.1/8 b=false tm=10:00:00") {
				answers(view+"?where."+filter, http.StatusOK, `"rows":[]`)
			}
			for filter := range strings.FieldsSeq("b=maybe price=x r=1e50 d=2026-1-2 at=2026 tm=noon u=1 ip=x raw=*") {
				answers(view+"?where."+filter, http.StatusBadRequest, "invalid")
			}
			switch name {
			case "types_pg":
				answers(view+"?where.span=24h&where.moods=%7B+sad%7D", http.StatusOK, row)
				answers(view+"?where.span=25h&where.tags=%7B%7D", http.StatusOK, `"rows":[]`)
				answers(view+"?where.moods=sad", http.StatusBadRequest, "a value of its type")
			default:
				answers(view+"?where.span=24h", http.StatusBadRequest, "another spelling")
				answers(view+"?where.j=1", http.StatusBadRequest, "invalid")
			}
			assert.Equal(t, []int{4, 2, 3, 1}, ids(view+"?order=m,-id"), name)
			columns := "b price n r d at tm u j raw"
			if name == "types_pg" {
				columns += " tags moods ip span"
			} else {
				answers(view+"?order=span", http.StatusBadRequest, "another order")
			}
			for column := range strings.FieldsSeq(columns) {
				assert.ElementsMatch(t, []int{1, 2, 3, 4}, ids(view+"?order=-"+column), "%s: %s", name, column)
			}
		}
	}
}
