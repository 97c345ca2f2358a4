package e2e

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// hotelModel is the hotel with one request at a time. It has no index, and looks at every row.
type hotelModel struct {
	addresses map[int]string
	bookings  map[int]hotelBooking
}

// holder returns the guest who has an address, or 0.
func (m *hotelModel) holder(address string) int {
	for guest, has := range m.addresses {
		if strings.EqualFold(has, address) {
			return guest
		}
	}
	return 0
}

// stays returns some bookings of a room, by their arrival.
func (m *hotelModel) stays(room int, wanted func(id int, b hotelBooking) bool) (ids []int) {
	for id, b := range m.bookings {
		if b.Room == room && wanted(id, b) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b int) int { return m.bookings[a].Arrival - m.bookings[b].Arrival })
	return ids
}

// answer returns the answer to a request as text, which is "declined" or a hotelEvent.
func (m *hotelModel) answer(r hotelRequest) string {
	e := hotelEvent{hotelRequest: r}
	declined := false
	switch r.Op {
	case opRegister:
		declined = m.holder(r.Address) != 0 && m.holder(r.Address) != r.Guest
	case opSwap:
		e.Addresses = []string{m.addresses[r.Guest], m.addresses[r.Other]}
	case opRelease:
		e.Seen = []int{m.holder(r.Address)}
		declined = e.Seen[0] == 0
	case opBook:
		overlapping := m.stays(r.Room, func(id int, b hotelBooking) bool { return id != r.Booking && b.Arrival < r.To && r.From < b.Departure })
		earlier := m.stays(r.Room, func(id int, b hotelBooking) bool { return id != r.Booking && b.Departure <= r.From })
		e.Seen = earlier[max(0, len(earlier)-1):]
		declined = len(overlapping) > 0
	case opCancel:
		later := m.stays(r.Room, func(_ int, b hotelBooking) bool { return b.Arrival >= r.From })
		e.Seen = later[:min(1, len(later))]
		declined = len(later) == 0
	case opList:
		e.Seen = append(m.stays(r.Room, func(int, hotelBooking) bool { return true }), m.holder(r.Address))
	}
	if declined {
		return hotelDeclined
	}
	text, _ := json.Marshal(e)
	return string(text)
}

const hotelDeclined = "declined"

func (m *hotelModel) apply(e hotelEvent) {
	switch e.Op {
	case opRegister:
		m.addresses[e.Guest] = e.Address
	case opSwap:
		m.addresses[e.Guest] = e.Addresses[1]
		m.addresses[e.Other] = e.Addresses[0]
	case opRelease:
		m.addresses[e.Seen[0]] = ""
	case opBook:
		m.bookings[e.Booking] = hotelBooking{e.Room, e.From, e.To}
	case opCancel:
		delete(m.bookings, e.Seen[0])
	}
}

// hotelCall is a request with its final answer. One that has committed nothing must be right for the
// log at some position between from and to.
type hotelCall struct {
	request  hotelRequest
	answer   string
	from, to waltz.ID
}

// hotelJudge replays the log. The model declines an address that is taken and a room that is booked,
// so a transaction that it explains breaks neither rule.
type hotelJudge struct {
	t         *testing.T
	model     hotelModel
	committed map[int]string // the transactions by the numbers of their requests
	ops       map[string]int // how many of each have committed

	mu          sync.Mutex
	succeeded   []hotelCall
	unexplained []hotelCall // those that have committed nothing
}

func newHotelJudge() *hotelJudge {
	model := hotelModel{addresses: map[int]string{}, bookings: map[int]hotelBooking{}}
	return &hotelJudge{model: model, committed: map[int]string{}, ops: map[string]int{}}
}

func (j *hotelJudge) record(c hotelCall) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if c.answer == hotelDeclined || c.request.Op == opList {
		j.unexplained = append(j.unexplained, c)
	} else {
		j.succeeded = append(j.succeeded, c)
	}
}

// explain drops the calls that are right for the model, which is at a position.
func (j *hotelJudge) explain(at waltz.ID) {
	j.unexplained = slices.DeleteFunc(j.unexplained, func(c hotelCall) bool {
		return c.from <= at && at <= c.to && j.model.answer(c.request) == c.answer
	})
}

// enter takes the next transaction. All calls that can have seen it are recorded.
func (j *hotelJudge) enter(kind string, c waltz.Committed) {
	j.explain(c.ID - 1)
	if kind == "" {
		return
	}
	var e hotelEvent
	require.NoError(j.t, json.Unmarshal(c.Data, &e))
	require.Equal(j.t, j.model.answer(e.hotelRequest), string(c.Data), "transaction %d, after %+v", c.ID, j.model)
	require.Empty(j.t, j.committed[e.Number], "transaction %d repeats a request", c.ID)
	j.committed[e.Number] = string(c.Data)
	j.ops[e.Op]++
	j.model.apply(e)
}

// finish checks all answers. last is the last transaction of the log.
func (j *hotelJudge) finish(last waltz.ID) {
	j.explain(last)
	require.Empty(j.t, j.unexplained, "no state of the log gives these answers")
	for _, c := range j.succeeded {
		require.Equal(j.t, c.answer, j.committed[c.request.Number], "the log lacks what a caller was told")
	}
	j.succeeded = nil
}

// compareTables checks the rows, and that the indexes have one entry for each of them.
func (j *hotelJudge) compareTables(db *sql.DB) {
	var want []string
	entries := len(j.model.bookings)
	for _, id := range slices.Sorted(maps.Keys(j.model.addresses)) {
		want = append(want, fmt.Sprint(id, " ", j.model.addresses[id]))
		if j.model.addresses[id] != "" {
			entries++
		}
	}
	require.Equal(j.t, want, j.lines(db, `SELECT id, address FROM guests ORDER BY id`))
	want = nil
	for _, id := range slices.Sorted(maps.Keys(j.model.bookings)) {
		b := j.model.bookings[id]
		want = append(want, fmt.Sprint(id, b.Room, b.Arrival, b.Departure))
	}
	require.Equal(j.t, want, j.lines(db, `SELECT id, room, arrival, departure FROM bookings ORDER BY id`))
	require.Equal(j.t, []string{fmt.Sprint(entries)}, j.lines(db, `SELECT count(*) FROM waltz_index_entries`))
}

func (j *hotelJudge) lines(db *sql.DB, query string) (all []string) {
	rows, err := db.QueryContext(j.t.Context(), query)
	require.NoError(j.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(j.t, err)
	cells := make([]string, len(columns))
	into := make([]any, len(columns))
	for i := range cells {
		into[i] = &cells[i]
	}
	for rows.Next() {
		require.NoError(j.t, rows.Scan(into...))
		all = append(all, strings.Join(cells, " "))
	}
	require.NoError(j.t, rows.Err())
	return all
}
