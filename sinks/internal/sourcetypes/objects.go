package sourcetypes

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/pgtree"
)

// remedyFor returns the end of the message for an error of the target.
func remedyFor(code string) string {
	switch code {
	case "42883", "42846", "3F000": // no such function, cast or schema
		return "; it has none of the source's own operators and casts: write the expression with built-in ones. " +
			"If an extension has it, create that in the target, in its search_path. " + ownFunctions
	case "42704": // no such object
		return "; of the source's own types and collations, it has only enums and domains: leave out the cast or COLLATE, or cast to a built-in type. " +
			"After an edit, restart a shared capturer with this file"
	}
	return ": correct the SELECT"
}

// sessionFunction matches the built-in functions that describe a session, a server or its objects.
var sessionFunction = regexp.MustCompile(
	`^(?:pg_|has_|current_|txid_|inet_client|inet_server|to_reg|reg(?:class|type)|lo_|(?:next|curr|last|set)val$|set_config$|version$|getdatabaseencoding$|getpgusername$|get_current_ts_config$|row_security_active$|(?:session|system)_user$)|_description$|_to_xml`)

// checkSession reports what would describe the target instead of the source.
func (c *checker) checkSession(s Select, v *compiled) {
	const text = "%s would tell about the target, and not about the source: write its value instead"
	for _, use := range v.calls {
		switch {
		case !use.BuiltIn || !use.Stable:
		case sessionFunction.MatchString(use.Name):
			c.report(s, use.at, text, use.Name)
		case strings.HasSuffix(use.Name, "to_tsvector"), strings.HasSuffix(use.Name, "to_tsquery"), use.Name == "ts_headline", use.Name == "ts_debug":
			c.report(s, use.at, "%s depends on each database's default_text_search_config: name one as its first argument, such as 'english'", use.Name)
		case use.Name == "@@":
			c.report(s, use.at, "%s depends on each database's default_text_search_config: "+
				"name one, as in to_tsvector('english', body) @@ plainto_tsquery('english', 'words')", use.at)
		}
	}
	const nameType = 19
	v.tree.Walk(func(n *pgtree.Node, _ []*pgtree.Node) {
		if word := valueFunction(n); word != "" && n.Type() == nameType {
			c.report(s, spot{word: word}, text, word)
		}
	})
}

// objectsQuery lists the objects that a view uses, unless they are built in, or belong to an extension or to the trial.
const objectsQuery = `SELECT json_agg(json_build_object('Kind', o.type, 'Identity', o.identity, 'Names', a.object_names) ORDER BY o.identity)
FROM (SELECT d.refclassid AS class, coalesce(t.typelem, d.refobjid) AS oid FROM pg_rewrite w
	JOIN pg_depend d ON d.classid = w.tableoid AND d.objid = w.oid
	LEFT JOIN pg_type t ON d.refclassid = t.tableoid AND d.refobjid = t.oid AND t.typcategory = 'A'
	WHERE w.ev_class = '%s'::regclass AND d.refobjid >= %d) AS r,
	pg_identify_object(r.class, r.oid, 0) AS o, pg_identify_object_as_address(r.class, r.oid, 0) AS a
WHERE %s IS NULL AND strpos(o.identity, '%s') = 0 AND (o.type, o.schema) <> ('collation', 'pg_catalog')`

// checkObjects reports the target's own objects, apart from the functions that were compared with the source's.
func (c *checker) checkObjects(ctx context.Context, s Select, v *compiled) error {
	var objects []struct {
		Kind, Identity string
		Names          []string
	}
	err := c.read(ctx, &objects, fmt.Sprintf(objectsQuery, v.name, firstUserOID, extensionOf, c.prefix()))
	for _, o := range objects {
		name := strings.Join(o.Names, ".")
		if slices.ContainsFunc(s.Objects, func(own *capture.Object) bool { return own.Written.Call && own.Name.String() == name }) {
			continue
		}
		name = strings.Trim(name[strings.LastIndexByte(name, '.')+1:], `"`)
		c.report(s, spot{word: name}, "the %s %s is not built in and belongs to no extension, so the sink can't follow what it means in the source: "+
			"write the expression with built-in functions and types. "+ownFunctions, o.Kind, o.Identity)
	}
	return err
}
