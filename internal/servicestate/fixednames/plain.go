package fixednames

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

func (n Names) marker() string { return viewstate.PlainMarker(n.Service) }

func (n Names) arePlain(own []viewstate.Name) bool { return slices.Contains(namesOf(own), n.marker()) }

// errNoNames means that the service can't have plain names, and that no old table has them either.
var errNoNames = errors.New("SQL readers must name the schema or database of this version")

// showPlain is [Names.Show] without a prefix. It first frees the names.
func (n Names) showPlain(ctx context.Context, from Source) (changed bool, _ error) {
	own, _, err := n.rows(ctx)
	switch {
	case err != nil:
		return false, err
	case n.arePlain(own):
		return n.Show(ctx, from)
	case !from.Begin:
		return false, nil
	case len(own) > 0:
		return false, fmt.Errorf("SQL readers have names with a prefix, such as %s: set Options.ReaderPrefix again; or remove them with waltz service drop --version %d --force",
			own[0].Name, max(own[0].Shown, own[0].Pending))
	}

	first, err := n.inventory(ctx, n.DB)
	if err != nil {
		return false, err
	}
	if free, err := n.moveAside(ctx, from); err != nil || !free || n.Dialect == sqldialect.SQLite {
		return false, err
	}

	changed, err = n.Show(ctx, from)
	if err != nil && first.Version == 0 {
		err = fmt.Errorf("%w: %w", errNoNames, err)
	}
	return changed, err
}

// inheritGrants is a block for PostgreSQL, where privileges belong to a table and not to its name. It lets exactly
// those roles read a new view that could read the table. Its arguments are the names of the two.
const inheritGrants = `DECLARE made regclass := quote_ident(%s); reader text; BEGIN
  FOR reader IN SELECT DISTINCT coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') FROM pg_class, aclexplode(relacl)
    WHERE oid = made AND grantee <> relowner
  LOOP
    EXECUTE 'REVOKE ALL ON ' || made || ' FROM ' || reader;
  END LOOP;
  FOR reader IN SELECT DISTINCT coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') FROM pg_class, aclexplode(relacl)
    WHERE oid = to_regclass(quote_ident(%s)) AND privilege_type = 'SELECT'
  LOOP
    EXECUTE 'GRANT SELECT ON ' || made || ' TO ' || reader;
  END LOOP;
END`

// grants returns the statements that give the new plain names of a change their readers.
func (n Names) grants(c *change) (statements []string) {
	d := n.Dialect
	if d != sqldialect.PostgreSQL || !slices.Contains(c.names, n.marker()) {
		return nil
	}

	for _, v := range c.views {
		if !slices.Contains(namesOf(c.was), v.Name) {
			block := fmt.Sprintf(inheritGrants, d.QuoteText(v.Name), d.QuoteText(viewstate.AsidePrefix+v.Name))
			statements = append(statements, "DO "+d.QuoteText(block))
		}
	}
	return statements
}
