package viewstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// AsidePrefix begins the names of a version's tables while a later version has their own names.
const AsidePrefix = "waltz_aside_"

// AsideFormat is added to the format of the deploy metadata meanwhile. Every release of Waltz refuses a format that it
// does not know, at its start and in each batch. So none writes to the later version through the names.
const AsideFormat = 100

// MarkAside records in the deploy metadata that some more relations are aside, or may be. With nil, it records that none
// is. Call it in a transaction.
func (s Store) MarkAside(ctx context.Context, service string, names []string) error {
	if err := s.LockMarks(ctx, Service(service)); err != nil {
		return err
	}
	text, err := s.Metadata(ctx, service)
	if err != nil {
		return err
	}

	var fields map[string]json.RawMessage
	var was struct {
		Format int
		Aside  []string
	}
	if err := errors.Join(json.Unmarshal([]byte(text), &fields), json.Unmarshal([]byte(text), &was)); err != nil {
		return fmt.Errorf("the deploy metadata is damaged: %w", err)
	}

	format := was.Format % AsideFormat
	delete(fields, "aside")
	if names != nil {
		format += AsideFormat
		fields["aside"], _ = json.Marshal(xslices.AppendNew(was.Aside, names...)) // these types can't fail
	}
	fields["format"], _ = json.Marshal(format)
	changed, _ := json.Marshal(fields)
	return s.UpdateMetadata(ctx, service, string(changed))
}

// relationsAside returns the relations of [Summary.Aside] under their present names. Other relations get their own
// names only after all have moved, and lose those before the first one moves back.
func relationsAside(names []string, existing []sqlcatalog.Relation) (all []sqlcatalog.Relation) {
	for _, name := range names {
		i := slices.IndexFunc(existing, func(r sqlcatalog.Relation) bool { return r.Name == AsidePrefix+name })
		if i < 0 {
			i = slices.IndexFunc(existing, func(r sqlcatalog.Relation) bool { return r.Name == name })
		}
		if i >= 0 {
			all = append(all, existing[i])
		}
	}
	return all
}
