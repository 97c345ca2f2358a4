package main

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waltz-log/waltz/cmd/waltz/internal/rowfile"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// recordJSON is a committed transaction in JSON. Data that is not valid UTF-8 is
// printed in base64.
type recordJSON struct {
	TransactionID waltz.ID     `json:"transaction_id"`
	Header        waltz.Header `json:"header"`
	Time          time.Time    `json:"time"`
	Key           string       `json:"key,omitempty"`
	DataBytes     int          `json:"data_bytes"`
	Data          *string      `json:"data,omitempty"`
	DataBase64    string       `json:"data_base64,omitempty"`
}

func toJSON(c waltz.Committed) recordJSON {
	r := recordJSON{TransactionID: c.ID, Header: c.Header, Time: c.Time, Key: c.Key, DataBytes: c.DataLen}
	switch {
	case c.Skipped:
	case utf8.Valid(c.Data):
		text := string(c.Data)
		r.Data = &text
	default:
		r.DataBase64 = base64.StdEncoding.EncodeToString(c.Data)
	}
	return r
}

const linesHelp = `With --output jsonl, each transaction is one line as waltz log export writes it, with its
data as JSON. With --output json, the data is a string.`

// linesFormat adds the format jsonl to a command that uses a [recordPrinter].
func linesFormat(cmd *command) {
	cmd.Flags().StringP("output", "o", "table", "format of the results: table, json, or jsonl for a line for each transaction") // in place of the common flag
	cmd.formats = []string{"table", "json", "jsonl"}
	completeWith(cmd, "output", cmd.formats...)
}

// recordPrinter prints transactions one at a time, so it needs little memory for a log
// of any length. In JSON, they are elements of one object. close completes it.
type recordPrinter struct {
	out     io.Writer
	json    bool
	lines   bool
	count   int
	kinds   *kindNames
	width   int      // of the column with headers and names
	voids   void.Set // of the partition that is printed
	history bool     // each transaction has its partition, and the table has more of the data
}

// The column with headers is as wide as the longest name, within these limits.
const headerWidth, kindWidthMax = 10, 32

// anyPartition makes a [recordPrinter] for the history of a row.
const anyPartition waltz.Partition = -1

func newRecordPrinter(cmd *invocation, p waltz.Partition, kinds *kindNames) (_ *recordPrinter, err error) {
	r := &recordPrinter{out: cmd.stdout, json: cmd.wantsJSON(), lines: cmd.output == "jsonl", kinds: kinds, width: headerWidth}
	for _, name := range kinds.all {
		r.width = max(r.width, min(utf8.RuneCountInString(name), kindWidthMax))
	}
	r.history = p == anyPartition
	switch {
	case r.json && r.history:
		_, err = fmt.Fprint(r.out, `{"transactions":[`)
	case r.json:
		_, err = fmt.Fprintf(r.out, `{"partition":%d,"transactions":[`, p)
	case !r.lines:
		_, err = fmt.Fprintf(r.out, "%s%12s  %*s  %-27s  %s\n", r.partitionCell("partition"), "id", r.width, "header", "time", "data")
	}
	return r, err
}

func (r *recordPrinter) partitionCell(partition any) string {
	if !r.history {
		return ""
	}
	return fmt.Sprintf("%9v", partition)
}

func (r *recordPrinter) print(c waltz.Committed) error {
	r.count++
	kind := r.kinds.of(&c)
	record, isVoid := r.voids.Find(&c)
	if r.lines {
		_, err := r.out.Write(rowfile.Export(nil, &c, kind, isVoid))
		return err
	}
	if !r.json {
		header := cmp.Or(kind, strconv.Itoa(int(c.Header)))
		data := preview(c)
		if r.history {
			data = previewUpTo(c, historyPreviewMax)
		}
		if isVoid {
			data = "VOID " + data
		}
		_, err := fmt.Fprintf(r.out, "%s%12d  %*s  %-27s  %s\n", r.partitionCell(int(c.Partition)), c.ID, r.width, header, c.Time.Format("2006-01-02T15:04:05.000000Z"), data)
		return err
	}
	separator := ",\n"
	if r.count == 1 {
		separator = "\n"
	}
	var partition *waltz.Partition
	if r.history {
		partition = &c.Partition
	}
	text, err := json.Marshal(struct {
		Partition *waltz.Partition `json:"partition,omitempty"`
		recordJSON
		Kind   string `json:"kind,omitempty"`
		Void   bool   `json:"void,omitempty"`
		Reason string `json:"void_reason,omitempty"`
	}{partition, toJSON(c), kind, isVoid, record.Reason})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(r.out, "%s%s", separator, text)
	return err
}

func (r *recordPrinter) close() error {
	if !r.json {
		return nil
	}
	_, err := fmt.Fprintf(r.out, "\n],\"count\":%d}\n", r.count)
	return err
}

// previewMax is the number of characters of data in a row. With them, a row has 100.
const previewMax = 43

// historyPreviewMax is that number for the history of a row, whose reader wants to see what has changed.
const historyPreviewMax = 500

// preview returns the beginning of the data on one line. It quotes data that is not
// printable text.
func preview(c waltz.Committed) string { return previewUpTo(c, previewMax) }

func previewUpTo(c waltz.Committed, most int) string {
	if c.Skipped {
		return fmt.Sprintf("(%d bytes)", c.DataLen)
	}
	text := string(c.Data)
	if n := utf8.UTFMax * most; len(text) > n {
		for range utf8.UTFMax - 1 { // don't cut a character in two
			if !utf8.RuneStart(text[n]) {
				n--
			}
		}
		text = text[:n]
	}
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsGraphic(r) || r == utf8.RuneError }) {
		text = strconv.QuoteToGraphic(text)
	}
	if all := []rune(text); len(all) > most || len(text) < len(c.Data) {
		return string(all[:most-1]) + "…"
	}
	return text
}
