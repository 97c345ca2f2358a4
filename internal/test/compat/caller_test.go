//go:build compat

package compat

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// caller sends HTTP requests that are written as lines, and notes what their answers show. A line
// has these words, of which the first three are required:
//
//	STATUS METHOD PATH Header:value... events=N BODY
//
// The answer must have the status. A "+" in a header's value is a space. A request for a feed says
// how many events to read. The body is JSON, unless a header says otherwise.
type caller struct {
	t      *testing.T
	client *http.Client
	url    string
	values map[string]string // of the variables in the lines
	shown  []string
}

func newCaller(t *testing.T, url string) *caller {
	return &caller{t: t, client: http.DefaultClient, url: url}
}

// play sends the requests of a file in testdata.
func (c *caller) play(file string) {
	script, err := os.ReadFile(filepath.Join("testdata", file))
	require.NoError(c.t, err)
	for number, line := range strings.Split(string(script), "\n") {
		if line != "" && line[0] != '#' {
			c.note(fmt.Sprintf("%s:%d", file, number+1), c.send(line))
		}
	}
	require.NotEmpty(c.t, c.shown)
}

// answer is the answer to a line.
type answer struct {
	header http.Header
	body   string
	events []event // of a feed, which has no body
}

// event is a server-sent event, by its field names.
type event map[string]string

// send sends the request of a line.
func (c *caller) send(line string) answer {
	c.t.Helper()
	words := strings.Fields(os.Expand(line, func(name string) string { return c.values[name] }))
	header := http.Header{"Content-Type": {"application/json"}}
	var body string
	var events int
	for _, word := range words[3:] {
		if count, is := strings.CutPrefix(word, "events="); is {
			events = decode[int](c.t, count)
		} else if word[0] == '{' || word[0] == '[' {
			body = word
		} else {
			name, value, _ := strings.Cut(word, ":")
			header.Set(name, strings.ReplaceAll(value, "+", " "))
		}
	}
	r, err := http.NewRequestWithContext(patient(c.t), words[1], c.url+words[2], strings.NewReader(body))
	require.NoError(c.t, err)
	r.Header = header
	got, err := c.client.Do(r)
	require.NoError(c.t, err, line)
	defer got.Body.Close()

	a := answer{header: got.Header}
	if got.Header.Get("Content-Type") == "text/event-stream" {
		a.events = readEvents(c.t, got.Body, events)
	} else {
		text, err := io.ReadAll(got.Body)
		require.NoError(c.t, err, line)
		a.body = string(text)
	}
	require.Equal(c.t, words[0], strconv.Itoa(got.StatusCode), "%s\n%s", line, a.body)
	require.Len(c.t, a.events, events, line)
	return a
}

// readEvents reads the first events of a feed.
func readEvents(t *testing.T, feed io.Reader, count int) (events []event) {
	lines := bufio.NewScanner(feed)
	next := event{}
	for len(events) < count {
		require.True(t, lines.Scan(), "the feed ends after %v: %v", events, lines.Err())
		if name, value, is := strings.Cut(lines.Text(), ": "); is {
			next[name] = value
		} else if next["data"] != "" {
			events = append(events, next)
			next = event{}
		}
	}
	return events
}

// note notes the headers that callers act on, and the JSON of the body and of each event.
func (c *caller) note(where string, a answer) {
	for _, name := range []string{"Content-Type", "Idempotent-Replayed", "Retry-After"} {
		if value := a.header.Get(name); value != "" {
			c.shown = append(c.shown, fmt.Sprintf("%s header %s = %s", where, name, value))
		}
	}
	for _, name := range []string{"Allow", "Www-Authenticate"} {
		if a.header.Get(name) != "" {
			c.shown = append(c.shown, where+" has header "+name)
		}
	}
	if strings.Contains(a.header.Get("Content-Type"), "json") {
		c.noteJSON(where+" ", a.body)
	}
	for i, e := range a.events {
		at := fmt.Sprintf("%s event %d ", where, i)
		id, _, _ := strings.Cut(strings.TrimPrefix(e["id"], "-"), "-") // without the stamp
		if _, err := strconv.Atoi(id); err != nil && id != "" {
			id = "a cursor"
		}
		c.shown = append(c.shown, fmt.Sprintf("%shas name %q, id %s, retry %q", at, e["event"], id, e["retry"]))
		c.noteJSON(at, e["data"])
	}
}

func (c *caller) noteJSON(where, text string) {
	in := json.NewDecoder(strings.NewReader(text))
	in.UseNumber()
	var value any
	require.NoError(c.t, in.Decode(&value), "%s: %s", where, text)
	c.noteValue(where, "", value)
}

// varies reports whether a field may have another value in each run or release. That applies to
// times, random identities and messages for people.
func varies(field string) bool {
	return slices.Contains([]string{
		"time", "stamp", "stamps", "log_id", "cluster_key", "release", "title", "detail", "error", "type", "cursor",
	}, field)
}

// noteValue notes each field with its value, or with its type if the value varies.
func (c *caller) noteValue(path, field string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			c.noteValue(path+"."+name, name, member)
		}
	case []any:
		c.shown = append(c.shown, fmt.Sprintf("%s has %d elements", path, len(value)))
		for i, element := range value {
			c.noteValue(fmt.Sprintf("%s[%d]", path, i), field, element)
		}
	default:
		text, isText := value.(string)
		if varies(field) || isText && field == "ticket" || strings.Contains(text, "cursor=") {
			c.shown = append(c.shown, fmt.Sprintf("%s as %T", path, value))
		} else {
			c.shown = append(c.shown, fmt.Sprintf("%s = %T(%v)", path, value, value))
		}
	}
}
