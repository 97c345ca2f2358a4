// Package report reads balances, statements and entries from a ledger's tables.
package report

import (
	"context"
	"math"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// Balance is the sum of an account's postings.
type Balance struct {
	Account      ledger.Account `json:"account_id"`
	Currency     string         `json:"currency"`
	Postings     int64          `json:"transactions"`
	BalanceMinor int64          `json:"balance_minor"`
}

func (b *Balance) fields() []any { return []any{&b.Account, &b.Currency, &b.Postings, &b.BalanceMinor} }

// Balances returns the balances of all customers' accounts, in the order of their numbers.
func Balances(ctx context.Context, t ledger.Tables) ([]Balance, error) {
	return t.Select(ctx, (*Balance).fields, `
		SELECT account_id, currency, coalesce(c.postings, 0) + coalesce(d.postings, 0), coalesce(c.total_minor, 0) - coalesce(d.total_minor, 0)
		FROM accounts LEFT JOIN credits c USING (account_id) LEFT JOIN debits d USING (account_id) ORDER BY account_id`)
}

// BalancesOn returns the balances at the end of a day, of those accounts from first to last that have postings until then.
func BalancesOn(ctx context.Context, t ledger.Tables, day string, first, last ledger.Account) ([]Balance, error) {
	return t.Select(ctx, (*Balance).fields, `
		SELECT account_id, currency, count(*), sum(amount_minor) FROM postings
		WHERE account_id BETWEEN $1 AND $2 AND booked_on <= $3 GROUP BY account_id, currency ORDER BY account_id`, first, last, day)
}

// statuses has the status of a transfer between partitions, by [ledger.Steps]. Other entries have none.
var statuses = [...]string{"", "pending", "refused", "returned", "credited"}

// Line is one posting of a statement.
type Line struct {
	ID   waltz.ID    `json:"id"`
	Kind ledger.Kind `json:"kind"`
	ledger.Note
	Counterparty ledger.Account `json:"counterparty"`  // 0 for an ENTRY or a REVERSAL
	AmountMinor  int64          `json:"amount_minor"`  // a debit is negative
	BalanceMinor int64          `json:"balance_minor"` // after this line
	Status       string         `json:"status,omitzero"`

	step int
}

// Page chooses lines of a statement. The lines of later entries than UpTo are left out, so an entry
// that is backdated between two pages can't make their running balances disagree.
type Page struct {
	UpTo  waltz.ID
	After Line // the last one of the page before, or the zero value
	Lines int
}

// Whole is the page with all lines.
var Whole = Page{UpTo: math.MaxInt64, Lines: math.MaxInt32}

// Statement returns lines of an account, in the order of their booking dates, and then of the log.
func Statement(ctx context.Context, t ledger.Tables, a ledger.Account, page Page) ([]Line, error) {
	fields := func(l *Line) []any {
		return []any{&l.ID, &l.Kind, &l.Type, &l.BookedOn, &l.Memo, &l.Counterparty, &l.AmountMinor, &l.step}
	}
	lines, err := t.Select(ctx, fields, `
		SELECT id, kind, type, p.booked_on, memo, CASE WHEN from_account = account_id THEN to_account ELSE from_account END,
			p.amount_minor, coalesce(step, 0)
		FROM postings p JOIN entries USING (partition_no, id) LEFT JOIN crossings USING (partition_no, id)
		WHERE account_id = $1 AND id <= $2 AND p.booked_on >= $3 AND (p.booked_on > $4 OR id > $5)
		ORDER BY p.booked_on, id LIMIT $6`, a, page.UpTo, page.After.BookedOn, page.After.BookedOn, page.After.ID, page.Lines)

	balance := page.After.BalanceMinor
	for i := range lines {
		balance += lines[i].AmountMinor
		lines[i].BalanceMinor, lines[i].Status = balance, statuses[lines[i].step]
	}
	return lines, err
}

// Booked is what the tables have of an entry, and what has become of it.
type Booked struct {
	ledger.Entry
	Status     string // of a TRANSFER_OUT
	ReversedOn string // empty unless it is reversed

	step int
}

// Find returns an entry, with its postings in the order of their accounts. Its Kind is empty if there is none.
func Find(ctx context.Context, t ledger.Tables, at ledger.Position) (Booked, error) {
	fields := func(b *Booked) []any {
		return []any{&b.Kind, &b.Type, &b.BookedOn, &b.Memo, &b.From, &b.To, &b.AmountMinor, &b.step, &b.Reason, &b.ReversedOn}
	}
	found, err := t.Select(ctx, fields, `
		SELECT kind, type, e.booked_on, memo, from_account, to_account, amount_minor, coalesce(step, 0), coalesce(reason, ''), coalesce(r.booked_on, '')
		FROM entries e LEFT JOIN crossings USING (partition_no, id) LEFT JOIN reversals r USING (partition_no, id)
		WHERE partition_no = $1 AND id = $2`, at.Partition, at.ID)
	if err != nil || len(found) == 0 {
		return Booked{}, err
	}

	b := found[0]
	b.Status = statuses[b.step]
	b.Postings, err = t.Select(ctx, func(p *ledger.Posting) []any { return []any{&p.Account, &p.Currency, &p.Side, &p.AmountMinor} }, `
		SELECT account_id, currency, CASE WHEN amount_minor < 0 THEN 'DR' ELSE 'CR' END, abs(amount_minor)
		FROM postings WHERE partition_no = $1 AND id = $2 ORDER BY account_id`, at.Partition, at.ID)
	return b, err
}
