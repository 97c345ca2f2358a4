package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// oddTexts are written into JSON as they are. Many are equal in some collation, or after decoding.
var oddTexts = []string{
	"", "A1", "a1", "A1 ", " A1", `A1\t`, `\u00411`, "Ａ１", "1", "01", "1.0", "ss", "ß", "ı", "İ", "Łódź",
	"😀", "😁", `\ud83d\ude00`, "\u00e9", "e\u0301", "e", "\u200b", "\ufeff", "\uffff", "\U0010ffff",
	`\ud800`, `\udc00`, "\xff", "\xc41", "\ufffd", "\x00", `\u0000`, `\\u0000`, `\u0001`, `\n`,
	"'", `\"`, `"`, "`", `\\`, "%", "%2F", "/", "_", "?", "$1", "NULL", "{a,b}", "';--",
	strings.Repeat("x", 254), strings.Repeat("x", 255), strings.Repeat("x", 256), strings.Repeat("x", 100_000),
	strings.Repeat("😀", 255), strings.Repeat("😀", 256),
}

var oddNumbers = []string{
	"0", "-0", "-1", "2147483648", "9007199254740993", "9223372036854775807", "9223372036854775808",
	"-9223372036854775808", "1.0", "1.5", "1e3", "1e999", "NaN", "017", `"17"`, "null", "true", "[]",
}

var oddBodies = []string{
	"", "null", "{}", "[]", `"A1"`, `{"Seat":1,"Customer":1}`, `{"Seat":null,"Customer":1}`, `{"Seat":"A1","Customer":1,"Price":1}`,
	`{"seat":"A1","CUSTOMER":1}`, `{"Seat":"B1","Seat":"A1","Customer":1}`, strings.Repeat("[", 20_000),
	`{"Customer":1,"Seat":"` + strings.Repeat("x", 1<<20) + `"}`,
}

// exchange is a request and its answer. Without a path, it is a booking.
type exchange struct {
	path, key, body string
	status          int
	answer          string
}

func (e *exchange) String() string {
	return fmt.Sprintf("path %.80q, key %.20q, body %.80q: %d %.200s", e.path, e.key, e.body, e.status, e.answer)
}

func randomExchange(r *rand.Rand) *exchange {
	one := func(all []string) string { return all[r.IntN(len(all))] }
	seat, customer := one(oddTexts), fmt.Sprint(1+r.IntN(1000))
	if r.IntN(3) == 0 {
		seat += one(oddTexts)
	}
	if r.IntN(5) == 0 {
		customer = one(oddNumbers)
	}
	e := &exchange{body: `{"Seat":"` + seat + `","Customer":` + customer + `}`}
	switch r.IntN(12) {
	case 0, 1:
		return &exchange{path: "/seats/" + url.PathEscape(seat)}
	case 2:
		e.body = one(oddBodies)
	case 3:
		e.body = e.body[:r.IntN(len(e.body))]
	case 4:
		e.key = one(oddTexts)
	case 5, 6, 7:
		e.key = fmt.Sprint(r.Uint64())
	}
	return e
}

// allRoutes are those of main.
func allRoutes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /bookings", service.Handle(s, book))
	mux.HandleFunc("GET /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
		b, err := seats.Get(r.Context(), s, r.PathValue("seat"))
		s.Answer(w, b, err)
	})
	return mux
}

func (e *exchange) send(to http.Handler) {
	r := httptest.NewRequest("POST", "/bookings", strings.NewReader(e.body))
	if e.path != "" {
		r = httptest.NewRequest("GET", e.path, nil)
	}
	r.Header.Set("Idempotency-Key", e.key)
	w := httptest.NewRecorder()
	to.ServeHTTP(w, r)
	e.status, e.answer = w.Code, w.Body.String()
}

// booking returns what a request asks for, and whether the service should take it if the seat is free.
func (e *exchange) booking() (b Booking, valid bool) {
	body := json.NewDecoder(strings.NewReader(e.body))
	body.DisallowUnknownFields()
	err := body.Decode(&b)
	return b, err == nil && utf8.ValidString(e.body) && b.Customer > 0 && b.Seat != "" && utf8.RuneCountInString(b.Seat) <= 255 && !strings.Contains(b.Seat, "\x00")
}

// judge checks each answer, and returns the seats that were sold.
func judge(t *testing.T, all []*exchange) map[string]int64 {
	sold := map[string]int64{}
	for _, e := range all {
		if b, _ := e.booking(); e.path == "" && e.status == http.StatusOK && !strings.Contains(e.answer, "already_done") {
			require.NotContains(t, sold, b.Seat, "sold twice: %s", e)
			sold[b.Seat] = b.Customer
		}
	}
	for _, e := range all {
		b, valid := e.booking()
		switch {
		case e.path != "" && e.status == http.StatusOK:
			require.NoError(t, json.Unmarshal([]byte(e.answer), &b))
			require.Equal(t, e.path, "/seats/"+url.PathEscape(b.Seat))
			require.Equal(t, sold[b.Seat], b.Customer, "%s", e)
		case e.path != "":
			require.Contains(t, []int{http.StatusBadRequest, http.StatusNotFound}, e.status, "%s", e)
		case e.status == http.StatusUnprocessableEntity:
			require.Contains(t, oddTexts, e.key, "%s", e)
		case !valid || len(e.key) > 200 || !utf8.ValidString(e.key):
			require.Equal(t, http.StatusBadRequest, e.status, "%s", e)
		default:
			require.Contains(t, []int{http.StatusOK, http.StatusConflict}, e.status, "%s", e)
			require.Contains(t, sold, b.Seat, "%s", e)
		}
	}
	return sold
}

func readSeats(t *testing.T, db *sql.DB) map[string]int64 {
	rows, err := db.QueryContext(t.Context(), `SELECT seat, customer FROM seats`)
	require.NoError(t, err)
	defer rows.Close()
	all := map[string]int64{}
	for rows.Next() {
		var b Booking
		require.NoError(t, rows.Scan(&b.Seat, &b.Customer))
		require.NotContains(t, all, b.Seat)
		all[b.Seat] = b.Customer
	}
	require.NoError(t, rows.Err())
	return all
}

// No request stops the service or gets a 500, and no seat is sold twice. Two instances get the same requests at about the same time.
func TestRandomRequests(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	for _, database := range []struct {
		name   string
		create func(t *testing.T) string
		at     func(string) service.Database
		open   func(string) (*sql.DB, error)
	}{
		{"SQLite", func(t *testing.T) string { return filepath.Join(t.TempDir(), "seats.db") }, sqlite.At, sqlite.OpenDB},
		{"PostgreSQL", func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) }, postgres.At, postgres.OpenDB},
		{"MariaDB", func(t *testing.T) string { return servers.MariaDB(t).NewDatabase(t) }, mysql.At, mysql.OpenDB},
	} {
		for seed := range testrun.Size[uint64](1, 3, 100) {
			t.Run(fmt.Sprint(database.name, "/seed=", seed), func(t *testing.T) {
				t.Parallel()
				address := database.create(t)
				o := options(waltztest.New(t, 1+int(seed%2)*3), database.at(address))
				var instances [2]*service.Service
				for i := range instances {
					instances[i], _ = run(t, o, booked)
				}
				all := sendRandom(seed, instances[:])
				sold := judge(t, all)
				require.Greater(t, len(sold), len(oddTexts))

				for _, s := range instances {
					require.NoError(t, s.CatchUp(t.Context()))
				}
				db, err := database.open(address)
				require.NoError(t, err)
				defer db.Close()
				require.Equal(t, sold, readSeats(t, db))
			})
		}
	}
}

func sendRandom(seed uint64, instances []*service.Service) []*exchange {
	const callers, requests = 6, 80 // for each instance, and for each caller
	all := make([][]*exchange, callers*len(instances))
	var running sync.WaitGroup
	for n := range all {
		running.Go(func() {
			to, r := allRoutes(instances[n/callers]), rand.New(rand.NewPCG(seed, uint64(n%callers)))
			for range requests {
				e := randomExchange(r)
				e.send(to)
				all[n] = append(all[n], e)
			}
		})
	}
	running.Wait()
	return slices.Concat(all...)
}
