package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// opened is the answer to a request that opens an account.
type opened struct {
	Account      int64  `json:"account"`
	Partition    int    `json:"partition"`
	DepositMinor int64  `json:"deposit_minor"`
	OpenedOn     string `json:"opened_on"`
	Transaction  string `json:"transaction"`
}

func (a *API) openAccount(w http.ResponseWriter, r *http.Request) error {
	account, err := pathAccount(r)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	var deposit int64
	if err := readBody(r, number("deposit_minor", false, &deposit, 0, amountMax)); err != nil {
		return err
	}
	on := a.Today()
	res, err := a.Ledger.Open(r.Context(), account, deposit, on, txcontext.WaitApplied())
	if txcontext.OutcomeOf(err) != txcontext.Committed { // it need not be in the view yet
		return a.refusal(err)
	}
	if res.AlreadyDone {
		first, err := a.booked(r.Context(), res.Partition, res.ID)
		if err != nil {
			return err
		}
		if first.AmountMinor != deposit {
			return accountExists.because("account %d was opened with a deposit of %d", account, first.AmountMinor)
		}
		on = first.BookedOn
	}
	replayed(w, res)
	w.Header().Set("Location", "/v1/accounts/"+account.String())
	return answer(w, http.StatusCreated, opened{int64(account), int(res.Partition), deposit, string(on), position(res.Partition, res.ID)})
}

// replayed adds a header to the answer if an earlier request has done the work.
func replayed(w http.ResponseWriter, res txcontext.Result) {
	if res.AlreadyDone {
		w.Header().Set("Idempotency-Replayed", "true")
	}
}

// transfer is the answer to a request about a transfer.
type transfer struct {
	Transfer    string `json:"transfer"` // its first transaction, as partition:ID
	From        int64  `json:"from"`
	To          int64  `json:"to"`
	AmountMinor int64  `json:"amount_minor"`
	Type        string `json:"type"`
	BookedOn    string `json:"booked_on"`
	Status      string `json:"status"`
	Reason      string `json:"reason,omitempty"`
}

// transferKey returns the idempotency key of a transfer. The prefix makes it different from the
// keys that the ledger makes for other entries.
func transferKey(from ledger.Account, key string) string {
	return "transfer:" + from.String() + "/" + key
}

func (a *API) transfer(w http.ResponseWriter, r *http.Request) error {
	key, err := idempotencyKey(r)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	o := ledger.Order{Type: "TRANSFER", BookedOn: a.Today()}
	if err := readOrder(r, &o); err != nil {
		return err
	}
	o.Key = transferKey(o.From, key)
	res, err := a.Ledger.Transfer(r.Context(), o)
	if err != nil {
		return a.refusal(err)
	}
	if res.AlreadyDone {
		first, err := a.booked(r.Context(), res.Partition, res.ID)
		if err != nil {
			return err
		}
		o.BookedOn = first.BookedOn
	}
	return a.transferred(w, o, res)
}

func readOrder(r *http.Request, o *ledger.Order) error {
	var from, to int64
	err := readBody(r,
		number("from", true, &from, 1, accountMax),
		number("to", true, &to, 1, accountMax),
		number("amount_minor", true, &o.AmountMinor, 1, amountMax),
		text("type", &o.Type, typeMax))
	if err == nil && from == to {
		err = malformed(fault{Detail: "to: want another account than from", Pointer: "#/to"})
	}
	o.From, o.To = ledger.Account(from), ledger.Account(to)
	return err
}

// transferred writes the answer to a transfer. The answer only says how the transfer began. That
// never changes, so the same request always gets the same answer.
func (a *API) transferred(w http.ResponseWriter, o ledger.Order, res txcontext.Result) error {
	at := position(res.Partition, res.ID)
	code, status := http.StatusCreated, statusCompleted
	if a.Ledger.PartitionOf(o.To) != res.Partition {
		code, status = http.StatusAccepted, string(ledger.Pending)
	}
	replayed(w, res)
	w.Header().Set("Location", "/v1/transfers/"+at+"?at_least="+at) // the view may be behind
	return answer(w, code, transfer{at, int64(o.From), int64(o.To), o.AmountMinor, o.Type, string(o.BookedOn), status, ""})
}

// booked reads the entry that the first of several equal requests has made. It reads from the
// log and not from the view, because the entry may be a dead letter in the view.
func (a *API) booked(ctx context.Context, p waltz.Partition, id waltz.ID) (ledger.Entry, error) {
	e, is, err := a.Ledger.Entry(ctx, p, id)
	if err != nil {
		return e, logUnavailable.because("it was already done: send the same request again to get its answer").dueTo(err)
	}
	if !is {
		return e, internal.because("see the server's log").dueTo(fmt.Errorf("transaction %s has a key of the ledger, but is not an entry", position(p, id)))
	}
	return e, nil
}

const statusCompleted = "completed"

func (a *API) transferStatus(w http.ResponseWriter, r *http.Request) error {
	at, err := a.parsePosition("transfer", r.PathValue("transfer"))
	if err != nil {
		return err
	}
	q, err := query(r, "at_least")
	if err != nil {
		return err
	}
	var b view.Booked
	var found bool
	var mark waltz.ID
	err = a.read(r.Context(), q, at.Partition, func(ctx context.Context, s view.Snapshot, m waltz.ID) error {
		mark = m
		b, found, err = view.FindBooked(ctx, s.Querier, at.Partition, at.ID)
		return err
	})
	if err == nil && !found && at.ID <= mark { // the view has passed it without applying it
		b, err = a.setAside(r.Context(), at)
	}
	if err != nil {
		return err
	}
	if b.Kind != ledger.KindTransfer && b.Kind != ledger.KindOut {
		return noSuchTransfer.because("no transfer begins with transaction %s as of %s", position(at.Partition, at.ID), position(at.Partition, mark))
	}
	t := transfer{
		position(at.Partition, at.ID), int64(b.From), int64(b.To), b.AmountMinor, b.Type, string(b.BookedOn),
		statusCompleted, "",
	}
	if b.Kind == ledger.KindOut {
		t.Status, t.Reason = string(b.Status), b.Reason
	}
	return answer(w, http.StatusOK, t)
}

// setAside reads a transaction from the log that the view has passed without applying it. If it
// is not an entry, the result has no kind. A transfer to another partition is pending, because
// it can't go on before the view has applied it.
func (a *API) setAside(ctx context.Context, at ledger.Origin) (b view.Booked, err error) {
	e, is, err := a.Ledger.Entry(ctx, at.Partition, at.ID)
	if err != nil {
		return b, logUnavailable.because("send the request again").dueTo(err)
	}
	if !is {
		return b, nil
	}
	return view.Booked{Kind: e.Kind, From: e.From, To: e.To, AmountMinor: e.AmountMinor, Type: e.Type, BookedOn: e.BookedOn, Status: ledger.Pending}, nil
}

// reasons has a short name for each reason why the ledger declines.
var reasons = []struct {
	err  error
	word string
}{
	{ledger.ErrOverdraft, "insufficient-balance"},
	{ledger.ErrNoAccount, "no-such-account"},
	{ledger.ErrClosed, "account-closed"},
	{ledger.ErrLimit, "balance-limit"},
}

// refusal turns an error of run into a problem.
func (a *API) refusal(err error) error {
	if _, is := errors.AsType[*txcontext.DeclinedError](err); is {
		return decline(err)
	}
	if errors.Is(err, txcontext.ErrKeyReused) || errors.Is(err, txcontext.ErrVoid) {
		return keyReused.because("the account has used it for another transfer, or for one that is void: use a new key for each transfer")
	}
	if _, is := errors.AsType[*waltz.UnknownError](err); is {
		return logUnavailable.because("it is not known whether this was done: send the same request again to find out").dueTo(err)
	}
	if _, is := errors.AsType[*txcontext.IncompleteError](err); is {
		return notReady.because("this attempt did nothing: earlier transactions of the accounts are missing from the view, until an operator retries its dead letters").dueTo(err)
	}
	expired, is := errors.AsType[*txcontext.ExpiredError](err)
	switch {
	case is && expired.Last != nil:
		return contended.because("this attempt did nothing: send the request again").dueTo(err)
	case is && !a.Ledger.Passes(err):
		return logUnavailable.because("this attempt did nothing: send the request again").dueTo(err)
	case errors.Is(err, waltz.ErrUnavailable), errors.Is(err, waltz.ErrStorageFull), errors.Is(err, txcontext.ErrClosed), errors.Is(err, waltz.ErrClosed):
		return logUnavailable.because("send the request again").dueTo(err)
	}
	return err
}

func decline(err error) error {
	if errors.Is(err, ledger.ErrExists) {
		return accountExists.because("%s", reasonOf(err))
	}
	p := declined.because("%s", reasonOf(err))
	for _, r := range reasons {
		if errors.Is(err, r.err) {
			p.Reason = r.word
		}
	}
	return p
}

// reasonOf returns the reason that the ledger gave for a decline.
func reasonOf(err error) string {
	if d, is := errors.AsType[*txcontext.DeclinedError](err); is {
		return d.Reason.Error()
	}
	return err.Error()
}
