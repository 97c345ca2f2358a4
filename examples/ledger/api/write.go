package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/upgrade"
	"github.com/waltz-log/waltz/txcontext"
)

// commit calls the ledger unless the request has a mistake, and prepares the answer for its receipt.
func (r *request) commit(call func() (ledger.Receipt, error)) (receipt ledger.Receipt, err error) {
	r.want(r.URL.RawQuery == "", "no parameters")
	if r.wrong != nil {
		return receipt, r.wrong
	}
	if receipt, err = call(); err != nil {
		return receipt, err
	}
	if receipt.Entry.Kind == "" {
		return receipt, problem{Status: http.StatusGone, Type: "gone", Detail: fmt.Sprintf("this was done as %s, which the log has deleted", receipt.Position)}
	}

	r.status = http.StatusCreated
	r.answer.Set("Location", fmt.Sprintf("/v1/entries/%s?at_least=%[1]s", receipt.Position))
	if receipt.Repeated {
		r.answer.Set("Idempotency-Replayed", "true")
	}
	return receipt, nil
}

type opened struct {
	Account      ledger.Account `json:"account"`
	Partition    int            `json:"partition"`
	DepositMinor int64          `json:"deposit_minor"`
	OpenedOn     string         `json:"opened_on"`
	Transaction  string         `json:"transaction"`
}

func (a *API) openAccount(r *request) (any, error) {
	account, opening := r.account(), r.decode[ledger.Opening]()
	done, err := r.commit(func() (ledger.Receipt, error) {
		done, err := a.Ledger.OpenAccount(r.Context(), account, opening)
		return done, cmp.Or(err, upgrade.CheckOpening(done, opening))
	})
	if errors.Is(err, txcontext.ErrKeyReused) || errors.Is(err, ledger.ErrExists) {
		return nil, problem{Status: http.StatusConflict, Type: "account-exists", Detail: "another request has opened the account", Reason: ledger.ErrExists.Code}
	}
	if err != nil {
		return nil, err
	}
	_ = a.Ledger.View.WaitFor(r.Context(), done.Partition, done.ID) // it is open, even if reads don't show it in time
	r.answer.Set("Location", fmt.Sprint("/v1/accounts/", account))
	return opened{account, int(done.Partition), done.Entry.AmountMinor, done.Entry.BookedOn, done.String()}, nil
}

func (a *API) closeAccount(r *request) (any, error) {
	account := r.account()
	done, err := r.commit(func() (ledger.Receipt, error) { return a.Ledger.CloseAccount(r.Context(), account) })
	return entryOf(done.Position, done.Entry), err
}

type transfer struct {
	Name string `json:"transfer"`
	ledger.Transfer
	Status string `json:"status"`
	Reason string `json:"reason,omitzero"`
}

func transferOf(at ledger.Position, e ledger.Entry, status string) transfer {
	return transfer{at.String(), ledger.Transfer{From: e.From, To: e.To, AmountMinor: e.AmountMinor, Note: e.Note}, status, e.Reason}
}

// transferred is like commit, for a transfer. Its answer says only how that began, because that never changes.
func (r *request) transferred(call func() (ledger.Receipt, error)) (any, error) {
	done, err := r.commit(call)
	if err != nil {
		return nil, err
	}
	r.answer.Set("Location", fmt.Sprintf("/v1/transfers/%s?at_least=%[1]s", done.Position))
	if done.Entry.Kind == ledger.KindOut {
		r.status = http.StatusAccepted
		return transferOf(done.Position, done.Entry, "pending"), nil
	}
	return transferOf(done.Position, done.Entry, "completed"), nil
}

func (a *API) transfer(r *request) (any, error) {
	t := r.decode[ledger.Transfer]()
	return r.transferred(func() (ledger.Receipt, error) {
		done, err := a.Ledger.Transfer(r.Context(), r.key(), t)
		return done, cmp.Or(err, upgrade.CheckTransfer(done, t))
	})
}

type entry struct {
	Name string      `json:"entry"`
	Kind ledger.Kind `json:"kind"`
	ledger.Note
	Postings   []ledger.Posting `json:"postings"`
	Hold       *ledger.Hold     `json:"hold,omitzero"`
	ReversedOn string           `json:"reversed_on,omitzero"`
}

func entryOf(at ledger.Position, e ledger.Entry) entry {
	return entry{Name: at.String(), Kind: e.Kind, Note: e.Note, Postings: e.Postings, Hold: e.Hold}
}

func (a *API) post(r *request) (any, error) {
	order := r.decode[ledger.Order]()
	done, err := r.commit(func() (ledger.Receipt, error) { return a.Ledger.Post(r.Context(), r.key(), order) })
	return entryOf(done.Position, done.Entry), err
}

func (a *API) reverse(r *request) (any, error) {
	at, note := r.position(r.PathValue("entry")), r.decode[ledger.Note]()
	done, err := r.commit(func() (ledger.Receipt, error) { return a.Ledger.Reverse(r.Context(), r.key(), at, note) })
	return entryOf(done.Position, done.Entry), err
}

func (a *API) placeHold(r *request) (any, error) {
	reservation := r.decode[ledger.Reservation]()
	done, err := r.commit(func() (ledger.Receipt, error) { return a.Ledger.PlaceHold(r.Context(), r.key(), reservation) })
	return entryOf(done.Position, done.Entry), err
}

func (a *API) captureHold(r *request) (any, error) {
	account, hold, capture := r.account(), r.hold(), r.decode[ledger.Capture]()
	return r.transferred(func() (ledger.Receipt, error) {
		return a.Ledger.CaptureHold(r.Context(), r.key(), account, hold, capture)
	})
}

func (a *API) releaseHold(r *request) (any, error) {
	account, hold := r.account(), r.hold()
	done, err := r.commit(func() (ledger.Receipt, error) { return a.Ledger.ReleaseHold(r.Context(), r.key(), account, hold) })
	return entryOf(done.Position, done.Entry), err
}
