package reaction

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// SubjectField says where the causes of a reaction have the subjects of their tasks. The log keeps only
// this description. So the operator's tools know a subject without the program, also before the first
// attempt, and nothing personal is stored a second time.
type SubjectField struct {
	Number int64 `json:"number"` // the description with the highest number applies

	// Path has the names that lead to the subject in the JSON of a cause.
	Path []string `json:"path,omitempty"`
	// Omitted is the subject of a cause that lacks the field. If it is nil, such a subject is unknown.
	Omitted *string `json:"omitted,omitempty"`

	// KeyPart is the part of the compound key in [Due.Row], from 1. With 0, the subject is the whole key.
	KeyPart int `json:"key_part,omitempty"`
}

// OfData returns the subject in the data of a cause.
func (f *SubjectField) OfData(data []byte) (subject string, known bool) {
	if len(f.Path) == 0 {
		return "", false
	}
	for _, name := range f.Path {
		var object map[string]json.RawMessage
		if json.Unmarshal(data, &object) != nil {
			return "", false
		}
		data = member(object, name)
		if data == nil && f.Omitted != nil {
			return *f.Omitted, true
		}
	}
	if json.Unmarshal(data, &subject) == nil {
		return subject, true
	}
	var number json.Number
	known = json.Unmarshal(data, &number) == nil
	return number.String(), known
}

// member finds a name as package encoding/json does: in any case, unless there is an exact match.
func member(object map[string]json.RawMessage, name string) json.RawMessage {
	if value, ok := object[name]; ok {
		return value
	}
	for other, value := range object {
		if strings.EqualFold(other, name) {
			return value
		}
	}
	return nil
}

// OfDue returns the subject of a task for a row. An instant of a schedule has the subject "". That of a
// fan-out's page is unknown, because the page stands for many rows.
func (f *SubjectField) OfDue(record []byte) (subject string, known bool) {
	r, err := Parse(record)
	if err != nil || r.Due == nil || r.Due.FanOut != nil && r.Due.FanOut.Page > 0 {
		return "", false
	}
	if f.KeyPart <= 0 {
		return r.Due.Row, true
	}
	parts := strings.Split(r.Due.Row, "/")
	if f.KeyPart > len(parts) {
		return "", false
	}
	subject, err = url.PathUnescape(parts[f.KeyPart-1])
	return subject, err == nil
}

// SubjectKey returns the idempotency key of a record with a [SubjectField].
func SubjectKey(service, reaction string, number int64) string {
	return fmt.Sprintf("%s%016x", serviceKeys(service, Described, reaction), number)
}

// LastSubjectField returns the transaction with a reaction's last [SubjectField], or None. The
// transaction is in the first partition of the set.
func (x *Index) LastSubjectField(ctx context.Context, l Lane) (txn.ID, error) {
	return x.lastID(ctx, x.set.First(), serviceKeys(l.Service, Described, l.Reaction))
}
