package sqlcatalog

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

const (
	identifier = "(?:\"[^\"]+\"|`[^`]+`|\\[[^]]+]|[\\pL\\pN_$]+)"
	qualified  = `(?:` + identifier + `\s*\.\s*)?` + identifier
)

var (
	identifiers    = regexp.MustCompile(identifier)
	qualifiedNames = regexp.MustCompile(qualified)
	// definition has four groups, of which one is set: a name that is created, names that are dropped, or
	// pairs of an old and a new name, in the form of ALTER or in that of RENAME.
	definition = regexp.MustCompile(`(?i)\bcreate\s+(?:or\s+replace\s+)?(?:(?:unlogged|virtual|recursive)\s+)?(?:table|view)\s+(?:if\s+not\s+exists\s+)?(` + qualified + `)` +
		`|\bdrop\s+(?:table|view)\s+(?:if\s+exists\s+)?(` + qualified + `(?:\s*,\s*` + qualified + `)*)` +
		`|\balter\s+(?:table|view)\s+(?:if\s+exists\s+)?(` + qualified + `\s+rename\s+(?:to|as)\s+` + qualified + `)` +
		`|\brename\s+table\s+((?:,?\s*` + qualified + `\s+to\s+` + qualified + `\s*)+)`)
	renaming = regexp.MustCompile(`(?i)(` + qualified + `)\s+(?:rename\s+)?(?:to|as)\s+(` + qualified + `)`)
)

// Created returns the tables and views of the [Catalog.Schema] that some statements have created, under
// the names that they have now, and in the order of their creation.
func (c Catalog) Created(ctx context.Context, statements []string) ([]Relation, error) {
	if len(statements) == 0 {
		return nil, nil
	}
	schema, err := c.Schema(ctx)
	if err != nil {
		return nil, err
	}
	existing, err := c.Relations(ctx)
	var all []Relation
	for _, name := range created(c.dialect, schema, statements) {
		i := slices.IndexFunc(existing, func(r Relation) bool { return r.Name == name })
		if i < 0 && c.dialect == sqldialect.SQLite {
			i = slices.IndexFunc(existing, func(r Relation) bool { return strings.EqualFold(r.Name, name) })
		}
		if i >= 0 {
			all = append(all, existing[i])
		}
	}
	return all, err
}

// created follows the statements that create, rename and drop tables and views in a schema.
func created(d sqldialect.Dialect, schema string, statements []string) []string {
	var all []string
	for _, statement := range statements {
		for _, m := range definition.FindAllStringSubmatch(withoutTexts(d, statement), -1) {
			if name := nameIn(d, schema, m[1]); name != "" && !slices.Contains(all, name) {
				all = append(all, name)
			}
			for _, dropped := range qualifiedNames.FindAllString(m[2], -1) {
				all = slices.DeleteFunc(all, func(name string) bool { return name == nameIn(d, schema, dropped) })
			}
			for _, pair := range renaming.FindAllStringSubmatch(m[3]+m[4], -1) {
				if i := slices.Index(all, nameIn(d, schema, pair[1])); i >= 0 {
					all[i] = nameIn(d, schema, pair[2])
				}
			}
			all = slices.DeleteFunc(all, func(name string) bool { return name == "" })
		}
	}
	return all
}

// nameIn returns the name of a table as the database compares it, or "" if it is in another schema.
func nameIn(d sqldialect.Dialect, schema, written string) string {
	parts := identifiers.FindAllString(written, -1)
	for i, part := range parts {
		parts[i] = strings.Trim(part, "\"`[]")
		if d == sqldialect.SQLite || d == sqldialect.PostgreSQL && parts[i] == part {
			parts[i] = strings.ToLower(parts[i])
		}
	}
	if len(parts) == 0 || len(parts) == 2 && parts[0] != schema {
		return ""
	}
	return parts[len(parts)-1]
}
