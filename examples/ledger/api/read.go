package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"time"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/report"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// reader makes an answer from one state of the tables, which shows a partition up to asOf.
type reader func(ctx context.Context, t ledger.Tables, asOf ledger.Position) (any, error)

// read calls a reader once the tables show a position, and the transaction that the parameter at_least names.
func (a *API) read(r *request, least ledger.Position, read reader) (answer any, _ error) {
	named := least
	if q := r.URL.Query(); q.Has("at_least") {
		named = r.position(q.Get("at_least"))
	}
	if r.wrong != nil {
		return nil, r.wrong
	}
	if named.Partition == least.Partition {
		least.ID = max(least.ID, named.ID)
	}
	for _, at := range []ledger.Position{least, named} {
		if at.ID == waltz.None {
			continue
		}
		if err := a.Ledger.View.WaitFor(r.Context(), at.Partition, at.ID); err != nil {
			return nil, err
		}
	}

	err := a.Ledger.View.Snapshot(r.Context(), least.Partition, "", func(ctx context.Context, t ledger.Tables, at txcontext.State) (err error) {
		if at.Mark < least.ID {
			return problem{Status: http.StatusServiceUnavailable, Type: "unavailable", Detail: "the database has lost its last commits; try again"}
		}
		answer, err = read(ctx, t, ledger.Position{Partition: least.Partition, ID: at.Mark})
		return err
	})
	return answer, err
}

func notFound(what string, asOf ledger.Position) error {
	return problem{Status: http.StatusNotFound, Type: "no-such-" + what, Detail: fmt.Sprintf("there is no such %s as of %s", what, asOf)}
}

type account struct {
	Account   ledger.Account `json:"account"`
	Partition int            `json:"partition"`
	ledger.Terms
	Scale          int           `json:"scale"`
	BalanceMinor   int64         `json:"balance_minor"`
	AvailableMinor *int64        `json:"available_minor,omitzero"`
	Holds          []ledger.Hold `json:"holds,omitempty"`
	Transactions   int64         `json:"transactions"`
	OpenedOn       string        `json:"opened_on"`
	ClosedOn       string        `json:"closed_on,omitzero"`
	AsOf           string        `json:"as_of"`
}

func (a *API) getAccount(r *request) (any, error) {
	number, q := r.account(), r.query("at_least", "on")
	_, err := time.Parse(time.DateOnly, q.Get("on"))
	r.want(!q.Has("on") || err == nil, "on as a date such as 2026-01-31")

	least := ledger.Position{Partition: ledger.PartitionOf(a.Ledger.Log, number), ID: waltz.None}
	return a.read(r, least, func(ctx context.Context, t ledger.Tables, asOf ledger.Position) (any, error) {
		b, err := a.Ledger.Balance(ctx, number)
		if err != nil || b.OpenedOn == "" {
			return nil, cmp.Or(err, notFound("account", asOf))
		}
		found := account{
			Account: number, Partition: int(asOf.Partition), Terms: b.Terms, Scale: ledger.Scales[b.Currency],
			OpenedOn: b.OpenedOn, ClosedOn: b.ClosedOn, AsOf: asOf.String(),
		}
		if !q.Has("on") {
			found.BalanceMinor, found.Transactions, found.AvailableMinor, found.Holds = b.BalanceMinor, b.Postings, &b.AvailableMinor, b.Holds
			return found, nil
		}
		then, err := report.BalancesOn(ctx, t, q.Get("on"), number, number)
		if len(then) > 0 {
			found.BalanceMinor, found.Transactions = then[0].BalanceMinor, then[0].Postings
		}
		return found, err
	})
}

type statement struct {
	Account    ledger.Account `json:"account"`
	Lines      []line         `json:"lines"`
	NextCursor string         `json:"next_cursor,omitzero"`
	AsOf       string         `json:"as_of"`
}

type line struct {
	Transaction string `json:"transaction"`
	report.Line
}

func (a *API) getStatement(r *request) (any, error) {
	number, q := r.account(), r.query("at_least", "limit", "cursor")
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	r.want(err == nil && limit >= 1 && limit <= 1000, "a limit from 1 to 1000")
	page := report.Page{UpTo: waltz.None, Lines: limit + 1} // one more tells whether there is another page
	r.want(!q.Has("cursor") || readCursor(q.Get("cursor"), number, &page), "a next_cursor of this account's statement")

	p := ledger.PartitionOf(a.Ledger.Log, number)
	return a.read(r, ledger.Position{Partition: p, ID: page.UpTo}, func(ctx context.Context, t ledger.Tables, asOf ledger.Position) (any, error) {
		if b, err := a.Ledger.Balance(ctx, number); err != nil || b.OpenedOn == "" {
			return nil, cmp.Or(err, notFound("account", asOf))
		}
		if !q.Has("cursor") {
			page.UpTo = asOf.ID
		}
		lines, err := report.Statement(ctx, t, number, page)
		s := statement{Account: number, AsOf: ledger.Position{Partition: p, ID: page.UpTo}.String()}
		if len(lines) > limit {
			lines = lines[:limit]
			s.NextCursor = cursor(number, report.Page{UpTo: page.UpTo, After: lines[limit-1]})
		}
		for _, l := range lines {
			s.Lines = append(s.Lines, line{ledger.Position{Partition: p, ID: l.ID}.String(), l})
		}
		return s, err
	})
}

// cursor returns the text that leads to a page. It has the balance before that page, and a checksum against damage.
func cursor(a ledger.Account, page report.Page) string {
	text := fmt.Appendln(nil, page.UpTo, page.After.BookedOn, page.After.ID, page.After.BalanceMinor, a)
	return base64.RawURLEncoding.EncodeToString(fmt.Append(text, crc32.ChecksumIEEE(text)))
}

func readCursor(given string, a ledger.Account, page *report.Page) bool {
	text, _ := base64.RawURLEncoding.DecodeString(given) // the comparison finds every mistake
	_, _ = fmt.Sscan(string(text), &page.UpTo, &page.After.BookedOn, &page.After.ID, &page.After.BalanceMinor)
	return cursor(a, *page) == given
}

func (a *API) getEntry(r *request) (any, error) {
	return a.find(r, func(at, asOf ledger.Position, b report.Booked) (any, error) {
		if b.Kind == "" {
			return nil, notFound("entry", asOf)
		}
		found := entryOf(at, b.Entry)
		found.ReversedOn = b.ReversedOn
		return found, nil
	})
}

func (a *API) getTransfer(r *request) (any, error) {
	return a.find(r, func(at, asOf ledger.Position, b report.Booked) (any, error) {
		if b.Kind != ledger.KindTransfer && b.Kind != ledger.KindOut {
			return nil, notFound("transfer", asOf)
		}
		return transferOf(at, b.Entry, cmp.Or(b.Status, "completed")), nil
	})
}

// find answers with what show makes of the entry in the path.
func (a *API) find(r *request, show func(at, asOf ledger.Position, b report.Booked) (any, error)) (any, error) {
	r.query("at_least")
	at := r.position(r.PathValue("entry"))
	return a.read(r, ledger.Position{Partition: at.Partition, ID: waltz.None}, func(ctx context.Context, t ledger.Tables, asOf ledger.Position) (any, error) {
		found, err := report.Find(ctx, t, at)
		if err != nil {
			return nil, err
		}
		return show(at, asOf, found)
	})
}
