package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/gateway/problem"
	"github.com/waltz-log/waltz/internal/ops/notation"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

const (
	transactionsMax   = 10_000 // of one request or page
	requestIDBytesMax = 255
)

// field is a field of a new transaction: its place in fieldNames.
type field uint8

const (
	fieldKind field = iota
	fieldHeader
	fieldData
	fieldDataText
	fieldDataBase64
	fieldKey
	fieldRead
	fieldWrite
	fieldAppend
	fieldMark
	fieldRequestID
	fieldStamp
	fieldSharedKey
)

var fieldNames = []string{"kind", "header", "data", "data_text", "data_base64", "key", "read", "write", "append", "high_water_mark", "request_id", "stamp", "shared_key"}

// fields is a set of them.
type fields uint16

func (s fields) has(f field) bool { return s&(1<<f) != 0 }

// several reports whether the set has more than one of some fields.
func (s fields) several(of fields) bool { return s&of&(s&of-1) != 0 }

// body decodes the body of an append. It goes token by token, because that is several times as fast as
// reflection, and names the place of each mistake.
type body struct {
	limits waltz.Limits
	own    KindNames
	raw    []byte
	d      *jsontext.Decoder
	locks  []waltz.Lock // memory for those of all transactions

	array        bool
	transactions []waltz.Transaction // their data is in raw
	kinds        map[string]waltz.Header
}

// decodeBody reads one transaction or an array of them. It changes raw.
func decodeBody(raw []byte, limits waltz.Limits, own KindNames) (*body, error) {
	b := &body{limits: limits, own: own, raw: raw, kinds: map[string]waltz.Header{}}
	b.d = jsontext.NewDecoder(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true))
	err := b.all()
	if err == nil {
		return b, nil
	}
	p, is := errors.AsType[*problem.Problem](err)
	if !is {
		return nil, problem.Invalid("the body is not JSON: %s", strings.TrimPrefix(err.Error(), "jsontext: "))
	}
	return nil, p
}

func (b *body) all() error {
	if len(bytes.TrimSpace(b.raw)) == 0 {
		return problem.Invalid(`the body is empty: want a transaction such as {"kind":"booked","data":{}}, or an array of them`)
	}
	read := b.transaction
	if b.array = b.d.PeekKind() == '['; b.array {
		read = b.many
	}
	if err := read(); err != nil {
		return err
	}
	end := b.d.InputOffset()
	if _, err := b.d.ReadToken(); !errors.Is(err, io.EOF) {
		return problem.Invalid("the body goes on after byte %d: send several transactions as an array", end)
	}
	return nil
}

func (b *body) many() error {
	err := b.each(func(i int) error {
		if i == transactionsMax {
			return tooLarge("the array has more than %d transactions: send several requests", transactionsMax)
		}
		if i == 1 { // the others will be like the first
			b.transactions = slices.Grow(b.transactions, min(len(b.raw)/int(b.d.InputOffset())+1, transactionsMax))
		}
		if err := b.transaction(); err != nil {
			return at(err, "[%d]: ", i)
		}
		return nil
	})
	if err == nil && len(b.transactions) == 0 {
		return problem.Invalid("the array is empty: want at least one transaction")
	}
	return err
}

// each calls read for each element or member of the array or object that comes next.
func (b *body) each(read func(i int) error) error {
	if _, err := b.d.ReadToken(); err != nil {
		return err
	}
	for i := 0; ; i++ {
		switch b.d.PeekKind() {
		case ']', '}', 0: // 0 is a syntax error
			_, err := b.d.ReadToken()
			return err
		}
		if err := read(i); err != nil {
			return err
		}
	}
}

// at puts the place of a mistake before its text. A syntax error has its place already.
func at(err error, format string, args ...any) error {
	if p, is := errors.AsType[*problem.Problem](err); is {
		p.Detail = fmt.Sprintf(format, args...) + p.Detail
	}
	return err
}

// unwanted returns the error for the next value, which has the wrong type.
func (b *body) unwanted(want string) error {
	v, err := b.d.ReadValue()
	if err != nil {
		return err
	}
	return problem.Invalid("want %s, not %.60s", want, v)
}

// text reads a string. The result is valid for as long as the body.
func (b *body) text() ([]byte, error) {
	if b.d.PeekKind() != '"' {
		return nil, b.unwanted("a string")
	}
	v, err := b.value()
	switch {
	case err != nil:
		return nil, err
	case bytes.IndexByte(v, '\\') < 0:
		return v[1 : len(v)-1], nil
	}
	return jsontext.AppendUnquote(nil, v)
}

// value reads a value, and returns its bytes in the body.
func (b *body) value() ([]byte, error) {
	v, err := b.d.ReadValue()
	end := int(b.d.InputOffset())
	return b.raw[end-len(v) : end : end], err
}

func (b *body) number(least, most int64) (int64, error) {
	if b.d.PeekKind() != '0' {
		return 0, b.unwanted("a number")
	}
	v, err := b.d.ReadValue()
	if err != nil {
		return 0, err
	}
	return wholeNumber("number", string(v), least, most)
}

func (b *body) boolean() (bool, error) {
	kind := b.d.PeekKind()
	if kind != 't' && kind != 'f' {
		return false, b.unwanted("true or false")
	}
	return kind == 't', b.d.SkipValue()
}

func (b *body) transaction() error {
	if b.d.PeekKind() != '{' {
		return b.unwanted(`a transaction such as {"kind":"booked","data":{}}`)
	}
	tx := waltz.Transaction{Once: true}
	var seen, given fields
	b.locks = b.locks[len(b.locks):]
	err := b.each(func(int) error {
		name, err := b.text()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(fieldNames, func(known string) bool { return known == string(name) })
		if i < 0 {
			return problem.Invalid("unknown field %.60q%s", name, problem.Choices(string(name), fieldNames))
		}
		f := field(i)
		if seen.has(f) {
			return problem.Invalid("the field %s is given twice", name)
		}
		if seen |= 1 << f; f != fieldData && b.d.PeekKind() == 'n' { // null is the same as no field
			return b.d.SkipValue()
		}
		given |= 1 << f
		if err := b.field(f, &tx); err != nil {
			return at(err, "%s: ", name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	tx.Locks = b.locks
	b.transactions = append(b.transactions, tx)
	return b.check(&tx, given)
}

func (b *body) field(f field, tx *waltz.Transaction) (err error) {
	var n int64
	switch f {
	case fieldKind:
		tx.Header, err = b.readKind()
	case fieldHeader:
		n, err = b.number(math.MinInt32, math.MaxInt32)
		tx.Header = waltz.Header(n)
	case fieldData:
		if tx.Data, err = b.value(); err == nil && hasSpace(tx.Data) {
			tx.Data, _ = appendCompact(tx.Data[:0], tx.Data)
		}
	case fieldDataText:
		tx.Data, err = b.text()
	case fieldDataBase64:
		tx.Data, err = b.base64()
	case fieldKey:
		tx.Key, err = b.shortText(0, record.KeyMax)
	case fieldRead:
		err = b.readLocks(waltz.LockRead)
	case fieldWrite:
		err = b.readLocks(waltz.LockWrite)
	case fieldAppend:
		err = b.readLocks(waltz.LockAppend)
	case fieldMark:
		n, err = b.number(int64(waltz.None), maxID)
		tx.Unseen = waltz.ID(n) + 1
	case fieldRequestID:
		tx.Request, err = b.shortText(1, requestIDBytesMax)
	case fieldStamp:
		err = b.readStamp(tx)
	case fieldSharedKey:
		tx.SharedKey, err = b.boolean()
	}
	return err
}

// readStamp reads STAMP, or ID-STAMP as in the id of an event.
func (b *body) readStamp(tx *waltz.Transaction) error {
	text, err := b.text()
	if err != nil {
		return err
	}
	id := string(text)
	if !bytes.ContainsRune(text, '-') {
		id = "0-" + id
	}
	newest, err := parseEventID(id)
	if err != nil || id == "-1" {
		return problem.Invalid("%.60q: want the stamp that came with high_water_mark, or ID-STAMP of the newest transaction that you have read", text)
	}
	tx.Newest = newest.ID
	tx.Stamp = newest.Stamp
	return nil
}

func hasSpace(data []byte) bool {
	return bytes.IndexByte(data, ' ') >= 0 || bytes.IndexByte(data, '\n') >= 0 || bytes.IndexByte(data, '\t') >= 0 || bytes.IndexByte(data, '\r') >= 0
}

// check refuses a transaction whose fields don't fit together, or that the log would refuse.
func (b *body) check(tx *waltz.Transaction, given fields) error {
	const remedy = "give the ID of the last transaction that you knew when you decided, or -1 for none"
	switch {
	case given.several(1<<fieldKind | 1<<fieldHeader):
		return problem.Invalid("give either kind or header")
	case tx.Header == void.Header: // the log would check the gateway's roles, and not the caller's
		return problem.Invalid("only waltz log void appends the kind %s", void.Kind)
	case given.several(1<<fieldData | 1<<fieldDataText | 1<<fieldDataBase64):
		return problem.Invalid("give only one of data, data_text and data_base64")
	case b.limits.DataBytesMax > 0 && int64(len(tx.Data)) > b.limits.DataBytesMax:
		return tooLarge("the data has %d bytes, and the log takes %d", len(tx.Data), b.limits.DataBytesMax)
	case b.limits.LocksMax > 0 && tx.Request != "" && len(tx.Locks)+2 > b.limits.LocksMax:
		return tooLarge("the transaction has %d locks, its request_id takes two more, and the log takes %d: give key instead of request_id", len(tx.Locks), b.limits.LocksMax)
	case len(tx.Locks) > 0 && tx.Unseen > 0 && !given.has(fieldStamp):
		return problem.Invalid("locks need stamp, so that the log can tell whether it has lost what you read: give the stamp that came with high_water_mark %d", tx.Unseen-1)
	case given.has(fieldMark):
		return nil
	case len(tx.Locks) > 0:
		return problem.Invalid("locks need high_water_mark: %s", remedy)
	case given.has(fieldStamp):
		return problem.Invalid("stamp needs high_water_mark: %s", remedy)
	case tx.Key != "" && tx.SharedKey:
		return problem.Invalid("a shared key is a lock, and needs high_water_mark: %s", remedy)
	}
	return nil
}

func (b *body) shortText(least, most int) (string, error) {
	text, err := b.text()
	if err == nil && (len(text) < least || len(text) > most) {
		return "", problem.Invalid("it has %d bytes, want %d to %d", len(text), least, most)
	}
	return string(text), err
}

func (b *body) base64() ([]byte, error) {
	text, err := b.text()
	if err != nil {
		return nil, err
	}
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return nil, problem.Invalid("%v: want the standard alphabet, with padding", err)
	}
	return data, nil
}

func (b *body) readKind() (waltz.Header, error) {
	if b.d.PeekKind() == '0' {
		return 0, problem.Invalid("want a name: a number goes into the field header")
	}
	name, err := b.text()
	if err != nil {
		return 0, err
	}
	if h, ok := b.own.headers[string(name)]; ok {
		return h, nil
	}
	h, known := b.kinds[string(name)]
	if !known {
		if err := txn.CheckKind(string(name)); err != nil {
			return 0, problem.Invalid("%v", err)
		}
		h = txn.HeaderOf(string(name))
		b.kinds[string(name)] = h
	}
	return h, nil
}

func (b *body) readLocks(mode waltz.LockMode) error {
	if b.d.PeekKind() != '[' {
		return b.unwanted(`an array of locks, such as ["seat:1"]`)
	}
	return b.each(func(int) error {
		if b.limits.LocksMax > 0 && len(b.locks) == b.limits.LocksMax {
			return tooLarge("the transaction has more than %d locks, which is what the log takes", b.limits.LocksMax)
		}
		id, err := b.lock()
		if len(b.locks) == cap(b.locks) {
			b.locks = slices.Grow(b.locks, min(len(b.transactions), 256)+1)
		}
		b.locks = append(b.locks, waltz.Lock{LockID: id, Mode: mode})
		return err
	})
}

const lockObjects = `{"name":NAME,"text":TEXT} or {"name":NAME,"number":NUMBER}`

func (b *body) lock() (waltz.LockID, error) {
	switch b.d.PeekKind() {
	case '{':
		return b.lockObject()
	case '"':
		text, err := b.text()
		if err != nil {
			return waltz.LockID{}, err
		}
		id, err := notation.Lock(string(text))
		if err != nil {
			return id, problem.Invalid("%v", err)
		}
		return id, nil
	}
	return waltz.LockID{}, b.unwanted(`a lock such as "seat:1", ` + lockObjects)
}

func (b *body) lockObject() (id waltz.LockID, err error) {
	names, ids := 0, 0
	err = b.each(func(int) error {
		member, err := b.text()
		if err != nil {
			return err
		}
		if b.d.PeekKind() == 'n' && (string(member) == "text" || string(member) == "number") {
			return b.d.SkipValue()
		}
		var text []byte
		switch string(member) {
		case "name":
			text, err = b.text()
			id.Name, names = waltz.LockName(text), names+1
		case "text":
			text, err = b.text()
			id.ID, ids = id.Name.Text(string(text)).ID, ids+1
		case "number":
			id.ID, err = b.lockNumber()
			ids++
		default:
			return problem.Invalid("a lock has the unknown field %.60q: want %s", member, lockObjects)
		}
		if err != nil {
			return at(err, "%s: ", member)
		}
		return nil
	})
	if err == nil && (names != 1 || ids != 1 || id.Name == "") {
		return id, problem.Invalid("want a lock as %s", lockObjects)
	}
	return id, err
}

func (b *body) lockNumber() (uint64, error) {
	read := b.value
	if b.d.PeekKind() == '"' {
		read = b.text
	}
	text, err := read()
	if err != nil {
		return 0, err
	}
	n, err := notation.LockNumber(string(text))
	if err != nil {
		return 0, problem.Invalid("%v", err)
	}
	return n, nil
}
