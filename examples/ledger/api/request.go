package api

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
)

// request is one call of a route. Its methods read its parts, and keep the first mistake in wrong.
type request struct {
	*http.Request
	body       []byte
	partitions int
	wrong      error

	status int // of the answer
	answer http.Header
}

func (r *request) want(right bool, what string) {
	if !right {
		r.wrong = cmp.Or(r.wrong, fmt.Errorf("%w: want %s", ledger.ErrInvalid, what))
	}
}

// decode returns the body. It refuses unknown and repeated members, and text that is not UTF-8.
func (r *request) decode[T any]() (v T) {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		r.wrong = problem{Status: http.StatusUnsupportedMediaType, Type: "not-json", Detail: "send Content-Type: application/json"}
	}
	err := json.Unmarshal(r.body, &v, json.RejectUnknownMembers(true))
	member, is := errors.AsType[*json.SemanticError](err)
	switch {
	case !is:
		r.want(err == nil, "one JSON object in UTF-8, with each member once; an empty one is {}")
	case errors.Is(err, json.ErrUnknownName):
		r.want(false, fmt.Sprintf("the members that /openapi.yaml lists, but %q is unknown", member.JSONPointer))
	case strings.HasSuffix(string(member.JSONPointer), "_minor"):
		r.want(false, fmt.Sprintf("%q as a whole number of minor units, such as 2550 for 25.50 EUR", member.JSONPointer))
	default:
		r.want(false, fmt.Sprintf("%q in the form that /openapi.yaml describes", member.JSONPointer))
	}
	return v
}

func (r *request) key() string { return r.Header.Get("Idempotency-Key") }

func (r *request) account() ledger.Account {
	n, err := strconv.ParseUint(r.PathValue("account"), 10, 53) // JavaScript would round a larger number
	r.want(err == nil && n > 0, "an account from 1 to 2^53 - 1")
	return ledger.Account(n)
}

func (r *request) hold() uuid.UUID {
	id, err := uuid.Parse(r.PathValue("hold"))
	r.want(err == nil, "the ID of a hold")
	return id
}

func (r *request) position(text string) (at ledger.Position) {
	_, err := fmt.Sscanf(text, "%d:%d", &at.Partition, &at.ID)
	valid := err == nil && at.String() == text && !strings.Contains(text, "-") && int(at.Partition) < r.partitions
	r.want(valid, "a transaction as partition:id, such as 0:17, in a partition of the log")
	return at
}

// query returns the parameters. It refuses others than the known ones, because a misspelled one would change the answer.
func (r *request) query(known ...string) url.Values {
	q, err := url.ParseQuery(r.URL.RawQuery)
	r.want(err == nil, "a valid query")
	for name, values := range q {
		r.want(slices.Contains(known, name) && len(values) == 1, "no other parameters than these, and each only once: "+strings.Join(known, ", "))
	}
	return q
}
