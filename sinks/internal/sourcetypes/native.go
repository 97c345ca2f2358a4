package sourcetypes

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

const (
	postgres = sqldialect.PostgreSQL
	builtIn  = "pg_catalog" // the schema of PostgreSQL's own types and collations

	// modifierOffset is what PostgreSQL adds to the length of a string, and to the digits of a numeric.
	modifierOffset = 4
)

// exactKinds has the built-in types that have the same values and the same SQL type as a portable one.
var exactKinds = map[string]schema.Kind{
	"int4": schema.Int32, "int8": schema.Int64, "bool": schema.Bool, "uuid": schema.UUID, "bytea": schema.Bytes,
}

// strictTypes are built-in types whose equal values have the same text.
var strictTypes = strings.Fields(`int2 int4 int8 oid bool uuid bytea text varchar name char date time timetz timestamp timestamptz
	inet cidr macaddr macaddr8 bit varbit tsvector pg_lsn int4range int8range daterange tsrange tstzrange json xml`)

// native returns a column for PostgreSQL. It is made from the type stored, and has the values of source.
func (t Target) native(source, stored *capture.Type) (Column, error) {
	out := Column{remedy: "copy the table again with waltz sink rebuild", parse: parseText}
	own := source.Schema == builtIn
	if kind, exact := exactKinds[source.Name]; exact && own && !source.Array {
		out.Type.Kind = kind
		out.parse = parserOf(kind)
		return out, nil
	}
	n := &schema.NativeType{SQL: stored.SQL, Base: stored.Name, Array: source.Array}
	switch {
	case own && source.Name == "money":
		return out, errors.New("its meaning depends on each database's lc_monetary: change it to numeric in the source, or leave it out of the views")
	case own && (strings.HasPrefix(source.Name, "reg") || source.Name == "aclitem"):
		return out, errors.New("its values name objects of the source: change it to text in the source, or leave it out of the views")
	case own:
		n.Length = lengthOf(source)
		sized := source.Modifier >= 0 && (source.Name == "numeric" || source.Name == "bpchar")
		n.Loose = !sized && !slices.Contains(strictTypes, source.Name)
	case source.Labels != nil:
		t.copyEnum(n, source, stored)
	case source.Extension != "":
		n.SQL = postgres.Quote(source.Name) + modifierOf(source) + brackets(source)
		n.Base = source.Extension + "." + source.Name
		n.Loose = n.Base != "ltree.ltree"
	default:
		return out, errors.New("the target can't have the source's own composite, range and base types: store its parts in columns of their own, or leave it out of the views")
	}
	if source.Collation != nil {
		t.collate(n, source.Collation)
	}
	out.Type = schema.Type{Kind: schema.Native, Native: n}
	return out, nil
}

// lengthOf returns the most characters of a varchar or a char, or 0.
func lengthOf(source *capture.Type) int {
	if source.Name != "varchar" && source.Name != "bpchar" {
		return 0
	}
	return max(0, int(source.Modifier)-modifierOffset)
}

// modifierOf returns the end of a type such as vector(3).
func modifierOf(source *capture.Type) string {
	scalar := strings.TrimSuffix(source.SQL, "[]")
	if i := strings.LastIndexByte(scalar, '('); i >= 0 && source.Modifier >= 0 {
		return scalar[i:]
	}
	return ""
}

func brackets(source *capture.Type) string {
	if source.Array {
		return "[]"
	}
	return ""
}

// collate gives a type a built-in collation, or the sink's copy of another one.
func (t Target) collate(n *schema.NativeType, c *capture.Collation) {
	n.Nondeterministic = c.Nondeterministic
	n.Loose = n.Loose || c.Nondeterministic
	if c.Schema == builtIn {
		n.Collation = builtIn + "." + postgres.Quote(c.Name)
		return
	}
	options := []string{"provider = " + literal(c.Provider)}
	if c.Provider == "libc" && c.CType != "" {
		options = append(options, "lc_collate = "+literal(c.Locale), "lc_ctype = "+literal(c.CType))
	} else {
		options = append(options, "locale = "+literal(c.Locale))
	}
	if c.Rules != "" {
		options = append(options, "rules = "+literal(c.Rules))
	}
	if c.Nondeterministic {
		options = append(options, "deterministic = false")
	}
	definition := "(" + strings.Join(options, ", ") + ")"
	n.Collation = t.copyName(definition, c.Schema, c.Name)
	n.Create = append(n.Create, unless("duplicate_object", "CREATE COLLATION "+n.Collation+" "+definition))
	n.Drop = append(n.Drop, dropUnused(n.Collation))
}

// copyName returns the name of the sink's copy of an object.
func (t Target) copyName(definition, sourceSchema, sourceName string) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %s", t.Sink, sourceSchema, sourceName, definition))
	return fmt.Sprintf("%s%x", t.prefix(), hash[:6])
}

// prefix begins the names of the sink's types and collations.
func (t Target) prefix() string {
	hash := sha256.Sum256([]byte(t.Sink))
	return fmt.Sprintf("waltz_%x_type_", hash[:5])
}

// unless returns a statement that does nothing instead of failing with some condition.
func unless(condition, statement string) string {
	return "DO " + literal("BEGIN "+statement+"; EXCEPTION WHEN "+condition+" THEN NULL; END")
}

// literal quotes a string, whatever standard_conforming_strings is.
func literal(s string) string {
	if strings.Contains(s, `\`) {
		return "E" + postgres.QuoteText(strings.ReplaceAll(s, `\`, `\\`))
	}
	return postgres.QuoteText(s)
}

// RemoveUnused returns a statement for PostgreSQL that drops those of the sink's types and collations that
// nothing uses any more. Each of kept is an SQL expression whose text has names that must stay.
func (t Target) RemoveUnused(kept ...string) string { return dropUnused(t.prefix(), kept...) }

// dropUnused is RemoveUnused for the names with a prefix. It does not try to drop an object that is in use,
// because that locks all its users before it fails.
func dropUnused(prefix string, kept ...string) string {
	const body = `DECLARE object text; wait text := current_setting('lock_timeout'); BEGIN
SET LOCAL lock_timeout = '50ms';
FOR object IN
  SELECT o.described FROM (
    SELECT 'TYPE ' || oid::regtype, typname, typnamespace, tableoid, ARRAY[oid, typarray] FROM pg_type
    UNION ALL
    SELECT 'COLLATION ' || oid::regcollation, collname, collnamespace, tableoid, ARRAY[oid] FROM pg_collation) AS o (described, name, schema, class, ids)
  WHERE starts_with(o.name, %s) AND o.schema::regnamespace::text = quote_ident(current_schema())
    AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = o.class AND refobjid = ANY (o.ids) AND deptype <> 'i')
    AND strpos(concat(%s), o.name) = 0
LOOP
  BEGIN EXECUTE 'DROP ' || object; EXCEPTION WHEN dependent_objects_still_exist OR lock_not_available THEN NULL; END;
END LOOP;
PERFORM set_config('lock_timeout', wait, true); END`
	return "DO " + literal(fmt.Sprintf(body, literal(prefix), strings.Join(append(kept, "''"), ", ")))
}
