package viewstate

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/zeebo/xxh3"
)

// EntriesTable has the entries of the indexes that decisions read, for all services of a database.
// A service creates it when it declares its first index.
const EntriesTable = "waltz_index_entries"

// IndexID returns what marks the entries of the index with a name, such as users.email.
func IndexID(name string) int32 { return int32(xxh3.HashString(name) >> 33) }

// indexPart begins the name of the part with which deploy metadata says that an index is complete.
const indexPart = "index "

// DeleteEntries deletes the entries of an index.
func (s Store) DeleteEntries(ctx context.Context, index string) error {
	return s.exec(ctx, EntriesTable, `DELETE FROM waltz_index_entries WHERE index_id = ?`, int64(IndexID(index)))
}

// RemoveIndexes lets programs without some indexes write the tables of a service again. chosen gets
// the feature that the fence has for an index. Call it in an SQL transaction.
func (s Store) RemoveIndexes(ctx context.Context, service string, chosen func(feature string) bool) error {
	if err := s.LockMarks(ctx, Service(service)); err != nil {
		return err
	}
	if err := s.LockMetadata(ctx, service); err != nil {
		return err
	}
	text, err := s.Metadata(ctx, service)
	if err != nil || text == "" {
		return err
	}
	text, changed, err := withoutIndexes(text, chosen)
	if err != nil || !changed {
		return err
	}
	return s.UpdateMetadata(ctx, service, text)
}

// withoutIndexes keeps the fields that it does not know.
func withoutIndexes(metadata string, chosen func(feature string) bool) (_ string, changed bool, _ error) {
	var stored map[string]any
	decoder := json.NewDecoder(strings.NewReader(metadata))
	decoder.UseNumber()
	if err := decoder.Decode(&stored); err != nil {
		return "", false, fmt.Errorf("the deploy metadata is damaged: %w", err)
	}
	removed := map[string]bool{}
	for _, kind := range object(stored, "kinds") {
		changes := object(kind, "changes")
		for id := range changes {
			name, is := strings.CutPrefix(id, indexPart)
			feature, _ := object(changes, id)["lock"].(string)
			if is && chosen(feature) {
				delete(changes, id)
				removed[name] = true
			}
		}
	}
	progress := object(stored, "indexes")
	if progress == nil {
		progress = map[string]any{}
	}
	for name := range removed {
		progress[name] = map[string]bool{"removed": true}
		stored["indexes"] = progress
	}
	text, err := json.Marshal(stored)
	return string(text), len(removed) > 0, err
}

// object returns a field of a JSON object, if that is an object, too.
func object(of any, field string) map[string]any {
	outer, _ := of.(map[string]any)
	inner, _ := outer[field].(map[string]any)
	return inner
}
