package model

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/waltz"
)

// Put is the transaction of a decision.
type Put struct {
	*Parsed // as it reads back
	Data    []byte
	Rows    []ChangedRow
	Moves   []Move // of these rows, in the indexes that have them before or after
	Reads   int    // how many reads the decision had made

	copyable bool     // callers get copies of Value, so the memory and the tables can share it
	restored any      // Value, with the fields that its encoding has dropped
	dropped  []string // these fields
}

// OwnValue returns the value for the application, which may change it.
func (p *Put) OwnValue() any {
	if !p.copyable || p.Kind.Plain {
		return p.Value
	}
	value, _ := p.Kind.exact.Copy(p.Value)
	return value
}

// ChangedRow is a row as the transaction leaves it.
type ChangedRow struct {
	Use
	Before, After rowtype.Row // Before is Unread if the transaction does not depend on it
}

// checkType returns an error if values of the kind's type lose data in the log, and warns if they
// may.
func (k *Kind) checkType() (doubts []string, _ error) {
	if !k.JSON {
		return nil, nil
	}
	for _, loss := range shape.Losses(k.Type) {
		if loss.Certain || k.Write != nil || !k.Follows {
			return nil, fmt.Errorf("kind %q: %s", k.Name, loss.Text)
		}
		doubts = append(doubts, fmt.Sprintf("kind %q: %s; if the loss is intended, give the field the tag `json:\"-\"`", k.Name, loss.Text))
	}
	if path := shape.Tagged(k.Type, "secret"); path != "" && !k.Follows {
		return nil, fmt.Errorf("kind %q: the field %s has the tag secret, but the log stores all that a transaction has: give the request a type of its own, "+
			"and put only a hash such as bcrypt into the transaction; if the log may have the value, change the tag to notsecret", k.Name, path)
	}
	return doubts, nil
}

// Mistake is a reason for refusing a transaction that only the developer can remove.
type Mistake struct {
	About string // identifies it among those of a kind
	Err   error
}

func (m *Mistake) Error() string { return m.Err.Error() }
func (m *Mistake) Unwrap() error { return m.Err }

// LogMistake logs an error of [Kind.Prepare] or [Put.CheckDropped] once, if it is a Mistake.
// Otherwise only the caller of the request would learn of it.
func (k *Kind) LogMistake(log *warnings.Log, err error) {
	if m, is := errors.AsType[*Mistake](err); is {
		log.Once("mistake in "+k.Name, m.About, "a transaction is refused because of its type", "kind", k.Name, "error", m.Err)
	}
}

// unreadable refuses a transaction that would not read back. Unless a text is not UTF-8, its type
// is the cause.
func unreadable(data []byte, about string, err error) error {
	if shape.HasReplacement(data) {
		return Invalid(err)
	}
	return Invalid(&Mistake{about, err})
}

// Prepare encodes a transaction, and checks that it reads back.
func (k *Kind) Prepare(value any) (*Put, error) {
	data, err := k.Encode(value)
	if _, unsupported := errors.AsType[*json.UnsupportedTypeError](err); unsupported {
		return nil, unreadable(nil, "encoding", err)
	}
	if err != nil {
		return nil, Invalid(err)
	}
	p := &Put{Data: data}
	if read, found, certain := k.exact.ReadBack(value, data); certain {
		p.Parsed = k.Evaluate(read)
		p.Found = found
		p.copyable = true
		return p, p.Err
	}
	p.Parsed, err = k.Parse(&waltz.Committed{Header: k.Header, Data: data})
	if err != nil {
		return nil, unreadable(data, "decoding", fmt.Errorf("the transaction would not read back: %w", errors.Unwrap(err)))
	}
	if len(p.Found.Unknown) > 0 { // every instance would stop at it
		return nil, fmt.Errorf("the JSON of the kind %q has the field %q, which its type does not show: give each field a plain name of its own", k.Name, p.Found.Unknown[0])
	}
	if k.Plain && value == p.Value {
		return p, p.Err
	}
	if k.Write != nil {
		if path, differs := shape.Differs(value, p.Value); differs {
			return nil, unreadable(data, path, fmt.Errorf("the field %s would not read back as it was written: a text must be UTF-8, an interface loses its type (use a concrete type or json.RawMessage), and each field needs a JSON name of its own", path))
		}
		p.restored, p.dropped = shape.Restore(value, p.Value)
	}
	sameUse := func(a, b Change) bool { return a.Use == b.Use }
	if k.Changes != nil && !slices.EqualFunc(k.Changes(value), p.Entities, sameUse) {
		return nil, unreadable(data, "key", errors.New("a key would not read back as it was written: a text must be UTF-8, and each field must be stored"))
	}
	return p, p.Err
}

// CheckDecoding returns why the kind can't read a transaction, or only with loss. own says that the
// service has appended it.
func (k *Kind) CheckDecoding(c *waltz.Committed, own bool) error {
	err := Recovered(func() error {
		_, err := k.Decode(*c)
		return errors.Unwrap(err) // without the transaction's position
	})
	if err != nil || !k.JSON {
		return err
	}
	if own {
		for _, path := range k.Shape.Scan(c.Data).Unknown {
			if !k.Ignores(path) {
				return fmt.Errorf("it has the field %s, which the type lacks", path)
			}
		}
	}
	return k.Shape.Truncated(c.Data)
}
