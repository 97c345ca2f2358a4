package app

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/waltz"
)

func TestHistory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	build := func() *program {
		p := notes(nil, strings.Clone)
		table := service.NewTable[int64, note]("notes")
		p.events = []service.Event{service.Apply("noted", func(w *service.Writes, n note) {
			if table.Put(w, n.ID, n); n.Text == "" {
				table.Delete(w, n.ID)
			}
		}, table)}
		p.flags.Int("at", 0, "a flag of the program, which must not get the value")
		return p
	}
	run := func(code int, line string) (stdout, stderr string) {
		return exits(t, code, build(), append(strings.Fields(line), "--dir", dir)...)
	}

	url, signal, wait := serving(t, build(), "dev", "--dir", dir)
	require.Contains(t, call("POST", url+"/notes", `{"ID":1,"Text":"a"}`), "200")
	require.Contains(t, call("POST", url+"/notes", `{"ID":1,"Text":"b\n\u001b  by hand"}`), "200")
	run(0, `commit noted {"ID":1}`)
	signal()
	require.Zero(t, wait())

	whole, _ := run(0, "history notes 1")
	require.Regexp(t, `^0:0 .*Z  noted +created: id 1, text a  decided by notes
0:1 .* text a -> "b\\n\\x1b  by hand"  decided by notes
0:2 .* deleted  by hand
the table agrees with this history
$`, whole)

	for args, want := range map[string]string{
		"1 --since 0:2":                      `^0:2 `,
		"1 --since 0:3":                      `^the row has only earlier`,
		"1 --since 1h":                       `^0:0 `,
		"1 --at 0:1":                         `^0:1 .*\nthe row was: id 1, text "b`,
		"1 --at " + strings.Fields(whole)[1]: `the row was: id 1, text a\n`,
		"1 --at 0:2":                         `there was no such row`,
		"1 --at 2001-01-01 --output json":    `^{"steps":\[\],"ok":true}`,
		"2":                                  `no event has changed`,
	} {
		stdout, _ := run(0, "history notes "+args)
		require.Regexp(t, want, stdout)
	}
	for args, want := range map[string]string{
		"": "takes a table", "note 1": "it has [notes]", "notes": "each column of its key: id", "notes x": "column id",
		"notes 1 --at 18:38": "the row is in partition 0", "notes 1 --at today": "RFC 3339", "notes 1 --at 1h --since 2h": "either",
		"notes 1 --at 0:99999": "the partition ends at 0:",
	} {
		stdout, stderr := run(2, "history "+args)
		require.Contains(t, stderr, want)
		require.Empty(t, stdout)
	}

	edited := notes(nil, strings.ToUpper)
	_, stderr := exits(t, 1, edited, "history", "notes", "1", "--dir", dir)
	require.Contains(t, stderr, "use the build that serves")

	require.NoError(t, sqldb.Exec(t.Context(), "sqlite://"+dir+"/notes.db", "INSERT INTO notes VALUES (1, 'c')"))
	var result struct {
		Steps []struct{ Event note }
		Error string
	}
	stdout, _ := run(1, "history notes 1 --output json")
	require.NoError(t, json.Unmarshal([]byte(stdout), &result))
	require.Equal(t, note{1, "b\n\x1b  by hand"}, result.Steps[1].Event)
	require.Contains(t, result.Error, "surplus")
}

func TestJSONOutputStaysValidWithBytesThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	type rawNote struct {
		ID  int64
		Raw json.RawMessage
	}
	dir := t.TempDir()
	build := func() *program {
		p := notes(nil, strings.Clone)
		table := service.NewTable[int64, rawNote]("notes")
		p.routes = func(s *service.Service, mux *http.ServeMux) {
			mux.HandleFunc("POST /notes", func(w http.ResponseWriter, r *http.Request) { // a decision would refuse these bytes
				data, _ := io.ReadAll(r.Body)
				tx := waltz.Transaction{Header: waltz.NewKind[rawNote]("noted").Header, Data: data, Locks: []waltz.Lock{waltz.LockName("notes").ID(1).Append()}}
				if _, err := s.Log().Append(r.Context(), 0, tx); err != nil {
					http.Error(w, err.Error(), http.StatusInternalServerError)
				}
			})
		}
		p.events = []service.Event{service.Apply("noted", func(w *service.Writes, n rawNote) { table.Put(w, n.ID, rawNote{ID: n.ID}) }, table)}
		return p
	}
	url, signal, wait := serving(t, build(), "dev", "--dir", dir)
	require.Contains(t, call("POST", url+"/notes", "{\"ID\":1,\"Raw\":\"caf\xe9\"}"), "200")
	signal()
	require.Zero(t, wait())

	history, _ := exits(t, 0, build(), "history", "notes", "1", "--dir", dir, "--output", "json")

	require.True(t, json.Valid([]byte(history)), history)
	require.Contains(t, history, "caf\uFFFD")
}
