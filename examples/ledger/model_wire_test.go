package main_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"time"
)

// This file has the requests and answers, as api/openapi.yaml describes them.

type operation string

const (
	opOpen      operation = "opening"
	opClose     operation = "closure"
	opTransfer  operation = "transfer"
	opEntry     operation = "entry"
	opReverse   operation = "reversal"
	opHold      operation = "hold"
	opCapture   operation = "capture"
	opRelease   operation = "release"
	opMalformed operation = "malformed"

	getBalance   operation = "balance"
	getStatement operation = "statement"
	getTransfer  operation = "status"
	getEntry     operation = "lookup"
)

// An outcome is a success, or the status of a refusal with its reason.
type outcome string

const (
	done     outcome = "done"
	repeated outcome = "repeated"

	badRequest      outcome = "400 bad-request"
	notFound        outcome = "404 no-such-account"
	noSuchAccount   outcome = "409 no-such-account"
	accountExists   outcome = "409 account-exists"
	accountClosed   outcome = "409 account-closed"
	notEmpty        outcome = "409 account-not-empty"
	otherCurrency   outcome = "409 currency-mismatch"
	insufficient    outcome = "409 insufficient-balance"
	unbalanced      outcome = "409 unbalanced"
	alreadyReversed outcome = "409 already-reversed"
	irreversible    outcome = "409 irreversible"
	noSuchHold      outcome = "409 no-such-hold"
	aboveHold       outcome = "409 above-hold"
	tooManyHolds    outcome = "409 too-many-holds"
	badExpiry       outcome = "409 bad-expiry"
	tooLarge        outcome = "413 too-large"
	notJSON         outcome = "415 not-json"
	keyReused       outcome = "422 key-reused"
)

const (
	amountMax  = 1_000_000_000_000
	accountMax = 1<<53 - 1
	holdsMax   = 100
	day        = 24 * time.Hour
)

type position struct{ partition, id int }

func (p position) String() string { return fmt.Sprintf("%d:%d", p.partition, p.id) }

func (p position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

func (p *position) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%d:%d", &p.partition, &p.id)
	return err
}

// marks has the ID of a transaction in each partition.
type marks [partitions]int

type note struct {
	Type     string `json:"type,omitempty"`
	BookedOn string `json:"booked_on,omitempty"`
	Memo     string `json:"memo,omitempty"`
}

type terms struct {
	Deposit   int64  `json:"deposit_minor,omitempty"`
	Currency  string `json:"currency,omitempty"`
	Overdraft int64  `json:"overdraft_minor,omitempty"`
	Unlimited bool   `json:"unlimited,omitempty"`
}

type payment struct {
	From   int64 `json:"from,omitempty"`
	To     int64 `json:"to,omitempty"`
	Amount int64 `json:"amount_minor,omitempty"`
}

type leg struct {
	Account int64 `json:"account"`
	Amount  int64 `json:"amount_minor"`
}

// request is any request. Its exported fields are the body.
type request struct {
	op      operation
	key     string
	account int64
	hold    string
	entry   position

	atLeast           *position
	on, cursor, limit string
	final             bool // nothing changes any more, and the chosen instance has applied the whole log

	flaw *flaw

	note
	terms
	payment
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	Legs      []leg     `json:"legs,omitempty"`
}

// flaw is a malformed request, with the answer that it must get.
type flaw struct {
	route, body, mediaType string
	want                   outcome
}

func (r request) reads() bool {
	return r.op == getBalance || r.op == getStatement || r.op == getTransfer || r.op == getEntry
}

// wire returns the method with the path, and the body.
func (r request) wire() (route, body string) {
	query := url.Values{}
	for name, value := range map[string]string{"on": r.on, "cursor": r.cursor, "limit": r.limit} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if r.atLeast != nil {
		query.Set("at_least", r.atLeast.String())
	}

	switch r.op {
	case opOpen:
		return fmt.Sprintf("PUT /v1/accounts/%d", r.account), asJSON(r)
	case opClose:
		return fmt.Sprintf("POST /v1/accounts/%d/closure", r.account), ""
	case opTransfer:
		return "POST /v1/transfers", asJSON(r)
	case opEntry:
		return "POST /v1/entries", asJSON(r)
	case opReverse:
		return fmt.Sprintf("POST /v1/entries/%s/reversal", r.entry), asJSON(r)
	case opHold:
		return "POST /v1/holds", asJSON(r)
	case opCapture:
		return fmt.Sprintf("POST /v1/accounts/%d/holds/%s/capture", r.account, r.hold), asJSON(r)
	case opRelease:
		return fmt.Sprintf("POST /v1/accounts/%d/holds/%s/release", r.account, r.hold), ""
	case getBalance:
		return fmt.Sprintf("GET /v1/accounts/%d?%s", r.account, query.Encode()), ""
	case getStatement:
		return fmt.Sprintf("GET /v1/accounts/%d/statement?%s", r.account, query.Encode()), ""
	case getTransfer:
		return fmt.Sprintf("GET /v1/transfers/%s?%s", r.entry, query.Encode()), ""
	case getEntry:
		return fmt.Sprintf("GET /v1/entries/%s?%s", r.entry, query.Encode()), ""
	default:
		return r.flaw.route, r.flaw.body
	}
}

func (r request) String() string {
	route, body := r.wire()
	return fmt.Sprintf("%s %s with the key %q", route, body, r.key)
}

type hold struct {
	ID string `json:"id"`
	payment
	PlacedAt  time.Time `json:"placed_at"`
	ExpiresAt time.Time `json:"expires_at"`
}

type posting struct {
	Account  int64  `json:"account"`
	Currency string `json:"currency"`
	Side     string `json:"side"`
	Amount   int64  `json:"amount_minor"`
}

type line struct {
	Transaction position `json:"transaction"`
	ID          int      `json:"id"`
	Kind        string   `json:"kind"`
	note
	Counterparty int64  `json:"counterparty"`
	Amount       int64  `json:"amount_minor"`
	Balance      int64  `json:"balance_minor"`
	Status       string `json:"status,omitempty"`
}

// reply has the members of all successful answers.
type reply struct {
	Transaction *position `json:"transaction,omitempty"`
	Transfer    *position `json:"transfer,omitempty"`
	Entry       *position `json:"entry,omitempty"`
	AsOf        *position `json:"as_of,omitempty"`

	note
	terms
	payment
	Account      int64     `json:"account,omitempty"`
	Partition    int       `json:"partition,omitempty"`
	Scale        int       `json:"scale,omitempty"`
	Balance      int64     `json:"balance_minor,omitempty"`
	Available    *int64    `json:"available_minor,omitempty"`
	Holds        []hold    `json:"holds,omitempty"`
	Transactions int       `json:"transactions,omitempty"`
	OpenedOn     string    `json:"opened_on,omitempty"`
	ClosedOn     string    `json:"closed_on,omitempty"`
	Status       string    `json:"status,omitempty"`
	Reason       string    `json:"reason,omitempty"`
	Kind         string    `json:"kind,omitempty"`
	Hold         hold      `json:"hold,omitzero"`
	ReversedOn   string    `json:"reversed_on,omitempty"`
	Postings     []posting `json:"postings,omitempty"`
	Lines        []line    `json:"lines,omitempty"`
	NextCursor   string    `json:"next_cursor,omitempty"`
}

func asJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}
