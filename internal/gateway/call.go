package gateway

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/caller"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/gateway/sse"
	"github.com/waltz-log/waltz/waltz"
)

// call is one request and its answer.
type call struct {
	w               http.ResponseWriter
	r               *http.Request
	caller          caller.Caller
	query           url.Values
	partition       waltz.Partition // if the path has one
	timeout         time.Duration
	transferTimeout time.Duration
	begun           bool // a part of the answer is sent
}

// parse reads the partition and the query, which may have only the known parameters.
func (c *call) parse(known []string, partitions int) (err error) {
	if text := c.r.PathValue("partition"); text != "" {
		if c.partition, err = partitionNumber(text, partitions); err != nil {
			return err
		}
	}
	if c.r.Method != http.MethodPost {
		if refusal := problem.UnusedBody(c.r, "put the parameters into the query"); refusal != nil {
			return refusal
		}
	}
	if c.query, err = url.ParseQuery(c.r.URL.RawQuery); err != nil {
		return problem.Invalid("the query is malformed: %v: percent-encode its values", err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.query)) {
		switch {
		case len(known) == 0:
			return problem.Invalid("unknown parameter %.60q: this call takes none", name)
		case !slices.Contains(known, name):
			return problem.Invalid("unknown parameter %.60q%s", name, problem.Choices(name, known))
		case len(c.query[name]) > 1 && !slices.Contains(listParameters, name):
			return problem.Invalid("the parameter %s is given %d times: give it once", name, len(c.query[name]))
		}
	}
	return nil
}

// listParameters may be repeated.
var listParameters = []string{"kind", "partition", "after"}

// list returns the values of a parameter that may be repeated, or have commas.
func (c *call) list(name string) (values []string) {
	for _, text := range c.query[name] {
		for part := range strings.SplitSeq(text, ",") {
			values = append(values, strings.TrimSpace(part))
		}
	}
	return values
}

func partitionNumber(text string, partitions int) (waltz.Partition, error) {
	p, err := wholeNumber("partition", text, 0, maxID)
	if err != nil {
		return 0, err
	}
	if p >= int64(partitions) {
		return 0, problem.NotFound("there is no partition %d: the log has 0 to %d", p, partitions-1)
	}
	return waltz.Partition(p), nil
}

// maxID is the highest number that JavaScript holds exactly. No log gets that long.
const maxID = 1<<53 - 1

func wholeNumber(name, text string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err == nil && n >= least && n <= most:
		return n, nil
	case most == maxID && n <= most:
		return 0, problem.Invalid("%s %.60q: want a whole number, at least %d", name, text, least)
	}
	return 0, problem.Invalid("%s %.60q: want a whole number from %d to %d", name, text, least, most)
}

// number returns a parameter that is a whole number.
func (c *call) number(name string, missing, least, most int64) (int64, error) {
	if !c.query.Has(name) {
		return missing, nil
	}
	return wholeNumber(name, c.query.Get(name), least, most)
}

// oneOf returns a parameter that is one of some words. The first one is the default.
func (c *call) oneOf(name string, words ...string) (string, error) {
	if !c.query.Has(name) {
		return words[0], nil
	}
	if word := c.query.Get(name); !slices.Contains(words, word) {
		return "", problem.Invalid("%s %.60q: want one of %s", name, word, strings.Join(words, ", "))
	}
	return c.query.Get(name), nil
}

// writeUntil sets the deadline for writing. The zero time means none.
func (c *call) writeUntil(t time.Time) {
	_ = http.NewResponseController(c.w).SetWriteDeadline(t) // it fails only without a connection
}

// answer sends a value as JSON.
func (c *call) answer(v any) error {
	body, err := json.Marshal(v)
	if err == nil {
		c.send(body)
	}
	return err
}

// send sends encoded JSON, or the rest of it.
func (c *call) send(body []byte) {
	if !c.begun {
		c.w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	}
	c.sendPiece(body)
	c.sendPiece([]byte{'\n'})
}

// sendPiece sends a part of the JSON. All parts together have one deadline.
func (c *call) sendPiece(piece []byte) {
	if !c.begun {
		c.begun = true
		problem.SetHeaders(c.w, "application/json")
		c.writeUntil(time.Now().Add(c.transferTimeout))
	}
	_, _ = c.w.Write(piece) // if it fails, the request's context ends
}

func (c *call) fail(p *problem.Problem, feed bool) {
	if p.Status == http.StatusServiceUnavailable {
		c.w.Header().Set("Retry-After", "1")
	}
	c.writeUntil(time.Now().Add(c.transferTimeout))
	if feed {
		sse.Refuse(c.w, c.r, p)
	} else {
		p.Write(c.w)
	}
}
