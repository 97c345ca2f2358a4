package sinks

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/propose"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// logOf returns transactions. A line is their data, with the name of the kind and a space before it if
// they have one.
func logOf(lines ...string) (all []waltz.Committed, names map[waltz.Header]string) {
	names = map[waltz.Header]string{}
	for i, line := range lines {
		c := waltz.Committed{ID: waltz.ID(i), Header: 1, Time: firstTime, Stamp: 1, Data: []byte(line)}
		if name, data, named := strings.Cut(line, " "); named && !strings.HasPrefix(line, "{") {
			c.Header, c.Data = txn.HeaderOf(name), []byte(data)
			names[c.Header] = name
		}
		c.DataLen = len(c.Data)
		all = append(all, c)
	}
	return all, names
}

// proposal is a proposed file without mistakes and warnings.
type proposal struct {
	*Sink
	t    *testing.T
	text string
}

func proposed(t *testing.T, sample []waltz.Committed, names map[waltz.Header]string, real bool) proposal {
	t.Helper()
	text, err := proposeFor(t.Context(), sample, propose.Options{Names: names}, ProposeOptions{Log: "waltz://127.0.0.1:7171", DB: "${env:UNSET_DB}", Real: real})
	require.NoError(t, err)
	return proposal{t: t, text: string(text)}.on("sqlite://" + filepath.Join(t.TempDir(), "reports.db"))
}

// on returns the proposal for another database.
func (p proposal) on(db string) proposal {
	p.t.Helper()
	var err error
	p.Sink, err = Parse("proposal.yaml", []byte(strings.Replace(p.text, "${env:UNSET_DB}", db, 1)), Options{})
	require.NoError(p.t, err, p.text)
	require.Empty(p.t, p.Warnings(), p.text)
	return p
}

// rebuild applies transactions, and returns the rows of the table, with the names of its columns first.
func (p proposal) rebuild(all []waltz.Committed) []string {
	p.t.Helper()
	partitions := [][]waltz.Committed{all}
	t := &tester{partitions: partitions}
	require.NoError(p.t, t.apply(p.t.Context(), p.Sink, func() int { return len(all) }, nil), p.text)
	rows, err := p.Rows(p.t.Context(), p.Tables()[0])
	require.NoError(p.t, err)
	lines := []string{strings.Join(rows.Columns, " ")}
	for _, r := range rows.Rows {
		cells := fmt.Sprint(r)
		lines = append(lines, cells[1:len(cells)-1])
	}
	return lines
}

// passesItsTest applies the transactions of the file's test once.
func (p proposal) passesItsTest() {
	p.t.Helper()
	t := &tester{sink: p.spec, test: &p.spec.file.Tests[0], dir: p.t.TempDir()}
	require.NoError(p.t, t.prepare(p.t.Context()), p.text)
	require.NoError(p.t, t.run(p.t.Context(), func() int { return 2 }), p.text)
}

func TestWhatIsProposed(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for name, c := range map[string]struct{ log, rows, has []string }{
		"kinds with the same fields are kept apart": {
			log:  []string{`delivered {"Item":17,"Pieces":10}`, `ordered {"Item":17,"Pieces":8}`, `moved {"Item":17,"Pieces":2}`},
			rows: []string{"item pieces_delivered changes pieces_ordered pieces_moved", "17 10 3 8 2"},
			has:  []string{"kind: ordered", "other kinds are left out"},
		},
		"kinds are added up if the data has the sign": {
			log:  []string{`paid {"account":1,"side":"CR","amount":10}`, `taken {"account":1,"side":"DR","amount":2.5}`, `opened {"account":1}`},
			rows: []string{"account balance changes", "1 7.50 2"},
		},
		"types of events in the data are kept apart": {
			log:  []string{`{"type":"deposit","account":1,"amount":10}`, `{"type":"withdrawal","account":1,"amount":3}`},
			rows: []string{"account type amount changes", "1 deposit 10 1", "1 withdrawal 3 1"},
		},
		"kinds are counted apart": {
			log:  []string{`opened {"at":"2021-03-01T23:30:00-02:00"}`, `closed {"at":"2021-03-02T10:00:00Z","why":1}`},
			rows: []string{"day kind transactions", "2021-03-02 closed 1", "2021-03-02 opened 1"},
		},
		"money is a decimal": {
			log:  []string{`{"customerId":1,"total":0.1,"fee":"1.50","lat":50.08804}`, `{"customerId":1,"total":0.2,"fee":"2"}`, `{"customerId":1,"total":1.2E7}`},
			rows: []string{"customer_id total changes", "1 12000000.30 3"},
			has:  []string{"total: decimal(18,2)\n", "fee: decimal(18,2)?", "lat: float64?"},
		},
		"currencies are not added up": {
			log:  []string{`{"user":1,"amount":1,"currency":"EUR"}`, `{"user":1,"amount":2,"currency":"USD"}`},
			rows: []string{"user currency amount changes", "1 EUR 1 1", "1 USD 2 1"},
		},
		"sides with unknown signs are not added up": {
			log:  []string{`{"user":1,"amount":1,"direction":"sent"}`, `{"user":1,"amount":2,"direction":"received"}`},
			rows: []string{"user direction amount changes", "1 received 2 1", "1 sent 1 1"},
		},
		"a number of an account is not a count": {
			log:  []string{`{"user":1,"account_no":5,"country":3}`},
			rows: []string{"day transactions", "2026-01-01 1"},
		},
		"a list can be missing, and so can its fields": {
			log:  []string{`{"items":[{"sku":"a","quantity":2},{"sku":null,"quantity":1},{"sku":"b"}]}`, `{}`, `{"items":null}`},
			rows: []string{"sku quantity changes", " 1 1", "a 2 1", "b 0 1"},
		},
		"a record can be missing, and have odd names": {
			log:  []string{`{"in":{"order-id":7,"Net Amount":2}}`, `{"in":null}`, `{"@timestamp":1}`},
			rows: []string{"order_id net_amount changes", "7 2 1"},
			has:  []string{`d["in"]["Net Amount"]`, `@timestamp`},
		},
		"a changed row is not counted twice": {
			log: []string{
				`{"op":"c","before":null,"after":{"customer_id":1,"total":5.94}}`, `{"op":"c","before":null,"after":{"customer_id":1,"total":1}}`,
				`{"op":"u","before":{"customer_id":1,"total":5.94},"after":{"customer_id":2,"total":4.95}}`, `{"op":"d","before":{"customer_id":1,"total":1},"after":null}`,
			},
			rows: []string{"customer_id total", "1 0.00", "2 4.95"},
		},
		"data that is not JSON does not stop the sink": {
			log:  []string{`paid {"user":1,"amount":1}`, `paid garbage`, "photo \xff", `paid {"user":1,"amount":2}`},
			rows: []string{"user amount changes", "1 3 2"},
			has:  []string{"dead_letter", "not JSON: photo"},
		},
		"deep data is cut off": {
			log:  []string{strings.Repeat(`{"b":`, 9000) + "1" + strings.Repeat("}", 9000)},
			rows: []string{"day transactions", "2026-01-01 1"},
			has:  []string{"b: json\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sample, names := logOf(c.log...)
			p := proposed(t, sample, names, false)
			p.passesItsTest()
			require.Equal(t, c.rows, p.rebuild(sample), p.text)
			for _, text := range c.has {
				require.Contains(t, p.text, text)
			}
			require.Less(t, len(p.text), 3000)
		})
	}
}

func TestAProposedCountHasKindsThatComeLater(t *testing.T) {
	t.Parallel()
	all, _ := logOf(`{"a":1}`, `later {"b":1}`)
	require.Equal(t, []string{"day transactions", "2026-01-01 2"}, proposed(t, all[:1], nil, false).rebuild(all))
}

func TestAProposalCopiesNothingAboutPeopleHoweverOftenItComes(t *testing.T) {
	t.Parallel()
	const data = `{"type":"booked","Customer":"c1@example.org","name":"Ada","status":"asked Lovelace","born":"1815-12-10",` +
		`"seen":"1852-11-27T10:00:00Z","device":"6f1c2a6e-0000-4000-8000-00000000abcd","phone":420777123456,"lat":50.08804,"amount":12,` +
		`"tags":["Byron",7],"splits":{"Ada Lovelace":1},"votes":{"c2@example.org":1,"+420 777":2},"friends":{"%s":true},"notes":[[{"by":"Babbage"}]]}`
	var lines []string
	for _, friend := range slices.Repeat([]string{"Faraday", "Dickens", "Somerville"}, 10) {
		lines = append(lines, fmt.Sprintf(data, friend))
	}
	sample, _ := logOf(lines...)
	hidden := proposed(t, sample, nil, false).text
	for _, text := range []string{"example.org", "Ada", "Lovelace", "1815", "1852", "6f1c2a6e", "777", "50.08", "Byron", "Faraday", "Babbage"} {
		require.NotContains(t, hidden, text)
	}
	require.Contains(t, hidden, `"type": "booked"`)
	require.Contains(t, proposed(t, sample, nil, true).text, `"Customer": "c1@example.org"`)
}

func TestAProposalHasTheNamesThatTheLogKnows(t *testing.T) {
	t.Parallel()
	log := waltztest.New(t, 2)
	log.Append(0, waltz.Transaction{Header: txn.HeaderOf("ordered"), Data: []byte(`{"Item":1,"Pieces":2}`)})
	log.Append(1, waltz.Transaction{Header: 7, Data: []byte(`{"Item":1,"Pieces":3}`)})
	require.NoError(t, log.Client().DeclareKinds(t.Context(), "ordered"))
	text, err := Propose(t.Context(), log.Client(), ProposeOptions{Log: "waltz://log", DB: "sqlite:///r.db"})
	require.NoError(t, err)
	require.Regexp(t, `(?s)kinds:\n    ordered:\n.*\n    7:\n`, string(text))
}

func TestRecordsOfReactionsAreLeftOut(t *testing.T) {
	t.Parallel()
	all, _ := logOf(`{"a":1}`, `waltz.reaction {"step":"claimed"}`)
	require.Equal(t, []string{"day transactions", "2026-01-01 1"}, proposed(t, all[:1], nil, false).rebuild(all))

	log := waltztest.New(t, 1)
	log.Append(0, waltz.Transaction{Data: all[0].Data})
	log.Append(0, waltz.Transaction{Header: txn.HeaderOf("waltz.reaction"), Data: all[1].Data})
	text, err := Propose(t.Context(), log.Client(), ProposeOptions{Log: "waltz://log", DB: "sqlite:///r.db"})
	require.NoError(t, err)
	require.NotContains(t, string(text), "step")
}

func TestTheSampleIsSpreadOverTheLog(t *testing.T) {
	for _, ends := range [][]waltz.ID{{-1}, {0}, {8005}, {19_999}, {20_000}, {1 << 40, -1, 3}, slices.Repeat([]waltz.ID{99_999}, 4096)} {
		next, total, read := make([]waltz.ID, len(ends)), 0, 0
		for _, p := range piecesOf(ends) {
			require.True(t, next[p.partition] <= p.first && p.first <= p.last && p.last <= ends[p.partition], p)
			next[p.partition], read = p.last+1, read+int(p.last-p.first+1)
		}
		for p, end := range ends {
			total += int(end + 1)
			require.Equal(t, end >= 0, next[p] > 0, "each partition is read")
		}
		require.GreaterOrEqual(t, read, min(total, sampleMax))
		require.LessOrEqual(t, read, sampleMax+len(ends))
		if len(ends) < 10 {
			require.Equal(t, ends[0]+1, next[0], "the end is read")
		}
	}
}
