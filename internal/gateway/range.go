package gateway

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/waltz"
)

// newScan reads the parameters of a page.
func (g *gateway) newScan(c *call) (s *scan, err error) {
	s = &scan{client: g.client, call: c, partition: c.partition}
	if s.selection, err = g.selection(c, showInternal); err != nil {
		return nil, err
	}
	limit, err := c.number("limit", limitDefault, 1, transactionsMax)
	if err != nil {
		return nil, err
	}
	order, err := c.oneOf("order", "asc", "desc")
	if err != nil {
		return nil, err
	}
	s.limit = int(limit)
	s.backwards = order == "desc"
	if err := s.readRange(); err != nil {
		return nil, err
	}
	if !c.query.Has("cursor") {
		return s, nil
	}
	if err := s.applyCursor(c.query.Get("cursor")); err != nil {
		return nil, err
	}
	return s, s.readRange()
}

// readRange reads from, to, since and until.
func (s *scan) readRange() error {
	c := s.call
	from, err := c.number("from", 0, 0, maxID)
	if err != nil {
		return err
	}
	to, err := c.number("to", maxID, 0, maxID)
	if err != nil {
		return err
	}
	if to < from {
		return problem.Invalid("from is %d and to is %d: from is the lowest ID and to the highest, also with order=desc", from, to)
	}
	s.from, s.to = waltz.ID(from), waltz.ID(to)

	if c.query.Get("since") == "0" {
		return problem.Invalid("since=0 would mean now: leave it out to read from the beginning")
	}
	now := time.Now()
	if s.since, err = c.time("since", now); err != nil {
		return err
	}
	if s.until, err = c.time("until", now); err != nil {
		return err
	}
	// A fixed time and a duration may cross while a caller polls. That is an empty range.
	fixed := func(name string) bool { return strings.Contains(c.query.Get(name), "-") }
	if s.since != nil && s.until != nil && s.until.Before(*s.since) && fixed("since") == fixed("until") {
		return problem.Invalid("since is %s and until is %s: since is the earlier time, also with order=desc",
			s.since.UTC().Format(time.RFC3339Nano), s.until.UTC().Format(time.RFC3339Nano))
	}
	return nil
}

// time returns a parameter that is a point in time, or nil.
func (c *call) time(name string, now time.Time) (*time.Time, error) {
	if !c.query.Has(name) {
		return nil, nil
	}
	text := c.query.Get(name)
	if strings.Contains(text, "T") {
		text = strings.ReplaceAll(text, " ", "+") // the plus of a zone, if it was not encoded
	}
	t, err := notation.Time(text, now)
	if err != nil {
		return nil, problem.Invalid("%s %v", name, err)
	}
	return &t, nil
}

// setRange replaces the range in the query. from may be "".
func (s *scan) setRange(from, to string) {
	for _, name := range []string{"cursor", "from", "since", "until"} {
		s.call.query.Del(name)
	}
	if from != "" {
		s.call.query.Set("from", from)
	}
	s.call.query.Set("to", to)
}

// cursorPrefix begins the cursor of a page, which is "PARTITION:BACKWARDS:FROM:TO." in base64url.
func (s *scan) cursorPrefix() string { return fmt.Sprintf("%d:%t:", s.partition, s.backwards) }

func (s *scan) applyCursor(cursor string) error {
	raw, err := base64.RawURLEncoding.DecodeString(cursor)
	rest, fits := strings.CutPrefix(string(raw), s.cursorPrefix())
	rest, whole := strings.CutSuffix(rest, ".")
	from, to, _ := strings.Cut(rest, ":")
	if _, notNumber := strconv.ParseUint(to, 10, 63); err != nil || !fits || !whole || notNumber != nil {
		return problem.Invalid("cursor %.60q: want the cursor of a page with the same partition and order, or none for the first page", cursor)
	}
	s.setRange(from, to)
	return nil
}

// appendNext appends the fields that say where to continue. They name the range by IDs, so it moves
// neither with the clock nor with the log.
func (s *scan) appendNext(b []byte) []byte {
	from := ""
	if s.hasBeginning() || !s.backwards || s.first == 0 {
		from = s.from.String()
	}
	s.setRange(from, s.to.String())
	path := s.call.caller.Prefix + "/v1/partitions/" + s.partition.String() + "/transactions"
	b = appendText(b, `,"next":`, path+"?"+s.call.query.Encode())
	cursor := s.cursorPrefix() + from + ":" + s.to.String() + "."
	return appendText(b, `,"cursor":`, base64.RawURLEncoding.EncodeToString([]byte(cursor)))
}
