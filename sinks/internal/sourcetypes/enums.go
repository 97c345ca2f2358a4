package sourcetypes

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// copyEnum gives a type the sink's copy of an enum. The copy is named after its origin: the enum as it was when
// the copy was made.
func (t Target) copyEnum(n *schema.NativeType, source, origin *capture.Type) {
	name := t.copyName("AS ENUM ("+xslices.Join(origin.Labels, ", ", literal)+")", origin.Schema, origin.Name)
	n.Create = append(n.Create, "DO "+literal(fmt.Sprintf(enumBlock, name, xslices.Join(source.Labels, ", ", literal))))
	n.Drop = append(n.Drop, dropUnused(name))
	n.SQL = name + brackets(source)
	n.Base = schema.EnumBase
}

// enumBlock creates an enum, or adds the labels that it lacks. That locks no table or view.
const enumBlock = `DECLARE labels text[] := ARRAY[%[2]s]; BEGIN
BEGIN CREATE TYPE %[1]s AS ENUM (%[2]s); EXCEPTION WHEN duplicate_object THEN NULL; END;
FOR i IN REVERSE cardinality(labels)..1 LOOP
  CONTINUE WHEN EXISTS (SELECT FROM pg_enum WHERE enumtypid = '%[1]s'::regtype AND enumlabel = labels[i]);
  EXECUTE concat('ALTER TYPE %[1]s ADD VALUE IF NOT EXISTS ', quote_literal(labels[i]), ' BEFORE ' || quote_literal(labels[i + 1]));
END LOOP;
IF labels <> ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = '%[1]s'::regtype AND enumlabel = ANY (labels) ORDER BY enumsortorder) THEN
  RAISE 'type %[1]s has its labels in another order than the source: run waltz sink drop --all, and drop the type';
END IF; END`

// carryEnums gives the enums of a manifest their origins. All columns of an enum get the same one, and no two
// enums share one. An enum keeps its origin if it was only renamed, or has got further labels.
func carryEnums(was *capture.Catalog, now *capture.Manifest) {
	name := func(t *capture.Type) [2]string { return [2]string{t.Schema, t.Name} }
	free := map[[2]string]*capture.Column{}
	used := map[[2]string]bool{}
	for _, c := range columnsOf(was) {
		free[name(&c.Type)] = c
		used[name(&c.Type)] = true
		used[name(mirrored(c))] = true
	}
	origins := map[[2]string]*capture.Type{}
	take := func(enum capture.Type, from *capture.Type) {
		if old := free[name(from)]; old != nil && origins[name(&enum)] == nil {
			enum.Array = old.Type.Array
			if old.Type.Labels != nil && enum.Labels != nil && enum.Holds(&old.Type) {
				origins[name(&enum)] = mirrored(old)
				delete(free, name(from))
			}
		}
	}
	for table, c := range columnsOf(&now.Catalog) {
		if old := predecessor(was, table, c); old != nil && c.Since > 0 {
			take(c.Type, &old.Type)
		}
	}
	for _, o := range now.Objects {
		if old := was.Object(o.Written); old != nil && old.OID == o.OID {
			take(o.Column.Type, &old.Column.Type)
		}
	}
	for _, c := range columnsOf(&now.Catalog) {
		if c.Type.Labels == nil {
			continue
		}
		take(c.Type, &c.Type)
		c.Mirrored = origins[name(&c.Type)]
		if c.Mirrored == nil && used[name(&c.Type)] { // a copy with this origin may have got other labels since
			c.Mirrored = &capture.Type{Schema: c.Type.Schema, Name: fmt.Sprint(c.Type.Name, " ", now.ID), Labels: c.Type.Labels}
		}
	}
}
