package sourcetypes

import (
	"context"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// checkMirror creates a view with the columns of a mirror.
func (c *checker) checkMirror(ctx context.Context, m Mirror) error {
	var columns []string
	before := len(c.problems)
	for _, named := range m.Columns {
		source := *named.Source
		if source.Type.Labels == nil {
			source.Mirrored = nil // the results must have the source's types
		}
		column, err := c.Column(m.Table, &source)
		if err != nil {
			c.refuse("%s", err)
			continue
		}
		null := "CAST(NULL AS " + postgres.TypeOf(column.Type) + ")"
		if n := column.Type.Native; n != nil {
			if n.Collation != "" {
				null += " COLLATE " + n.Collation
			}
			known := len(c.problems)
			if err := c.checkNative(ctx, named, column, null); err != nil {
				return err
			}
			for i := known; i < len(c.problems); i++ {
				c.problems[i].Mirror = m.Name
				c.problems[i].Column = named.Source.Number
			}
		}
		columns = append(columns, null+" AS "+postgres.Quote(named.Name))
	}
	if len(c.problems) > before {
		return nil
	}
	_, refused, err := c.create(ctx, m.Name, "SELECT "+strings.Join(columns, ", "))
	if refused != nil {
		c.refuse("the target refuses the mirror of table %q: %s", m.Table.TableName, refused.message)
	}
	return err
}

// checkNative checks that the target has the type and the collation of a column. null is a value with both.
func (c *checker) checkNative(ctx context.Context, named MirrorColumn, column Column, null string) error {
	source := &named.Source.Type
	n := column.Type.Native
	if n.Base == schema.EnumBase {
		c.sourceNames = append(c.sourceNames, strings.TrimSuffix(n.SQL, "[]"), source.Name)
	}
	if len(n.Create) == 0 && n.Collation == "" && source.Extension == "" {
		return nil
	}
	refused, err := c.try(ctx, strings.Join(append(n.Create, "SELECT "+null), ";\n"))
	if err != nil {
		return err
	}
	if source.Extension != "" {
		return c.checkExtension(ctx, named, column, refused)
	}
	if refused != nil {
		c.refuse("the target can't have the collation of %s: %s: install its locale on the target's server, or leave the column out of the views",
			column.name, c.readable(refused.message))
		return nil
	}
	return c.checkVersion(ctx, named, n)
}

func (c *checker) checkExtension(ctx context.Context, named MirrorColumn, column Column, refused *refusal) error {
	source := &named.Source.Type
	var found string
	err := c.read(ctx, &found, fmt.Sprintf("SELECT to_json(%s) FROM (SELECT 'pg_type'::regclass AS class, to_regtype(%s) AS oid) AS r",
		extensionOf, literal(postgres.Quote(source.Name))))
	switch how := c.differs[defaultCollation]; {
	case err != nil:
		return err
	case found != source.Extension:
		c.refuse("%s has the type %s, which the target does not find: run CREATE EXTENSION IF NOT EXISTS %s; there, and put its schema into the target's search_path",
			column.name, source.Name, postgres.Quote(source.Extension))
	case refused != nil:
		c.refuse("the target refuses the type of %s: %s: leave the column out of the views", column.name, c.readable(refused.message))
	case source.Extension == "citext" && how != "":
		c.refuse("which values are equal in %s depends on %s", column.name, how)
	default:
		return c.checkVersion(ctx, named, column.Type.Native)
	}
	return nil
}

// checkVersion notes whether the collation of a column has other data in the target.
func (c *checker) checkVersion(ctx context.Context, named MirrorColumn, n *schema.NativeType) error {
	source := named.Source.Type.Collation
	if source == nil {
		return nil
	}
	var target struct {
		ID     uint32
		Actual string
	}
	err := c.read(ctx, &target, fmt.Sprintf(`SELECT json_build_object('ID', oid::bigint, 'Actual', pg_collation_actual_version(oid))
		FROM pg_collation WHERE oid = %s::regcollation`, literal(n.Collation)))
	if err != nil {
		return err
	}
	c.compareVersions(target.ID, fmt.Sprintf("the collation %q", source.Name), source.Version, target.Actual)
	if how := c.differs[target.ID]; how != "" && n.Nondeterministic {
		c.refuse("which values are equal in column %q depends on %s", named.Source.Name, how)
	}
	return nil
}
