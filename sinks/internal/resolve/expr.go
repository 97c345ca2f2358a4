package resolve

import (
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waltz-log/waltz/internal/capture"
)

// expr resolves all names in a part of the tree, which may be nil.
func (r *resolver) expr(s *scope, m proto.Message) {
	switch n := m.(type) {
	case *ast.ColumnRef:
		r.columnRef(s, n)
	case *ast.SubLink:
		r.expr(s, n.Testexpr)
		result := r.selectStmt(n.Subselect.GetSelectStmt(), s, nil)
		if n.SubLinkType != ast.SubLinkType_EXISTS_SUBLINK {
			r.useAll(result, 0)
		}
	case *ast.A_Indirection:
		r.indirection(s, n)
	case *ast.FuncCall:
		r.object(n.Funcname, n.Location, true)
		r.call(s, n)
	case *ast.TypeName:
		r.object(n.GetNames(), n.GetLocation(), false)
	default:
		r.children(s, m)
	}
}

func (r *resolver) exprs(s *scope, nodes []*ast.Node) {
	for _, n := range nodes {
		r.expr(s, n)
	}
}

func (r *resolver) children(s *scope, m proto.Message) {
	if !m.ProtoReflect().IsValid() {
		return
	}
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				r.expr(s, v.List().Get(i).Message().Interface())
			}
		default:
			r.expr(s, v.Message().Interface())
		}
		return true
	})
}

// aggregates are common ones. One that is missing only adds a needless column to a GROUP BY that has a key.
var aggregates = strings.Fields(`any_value array_agg avg bit_and bit_or bit_xor bool_and bool_or count every json_agg
	json_object_agg jsonb_agg jsonb_object_agg max min stddev stddev_pop stddev_samp string_agg sum var_pop var_samp variance`)

func functionName(n *ast.FuncCall) string {
	return n.Funcname[len(n.Funcname)-1].GetString_().GetSval()
}

func (r *resolver) call(s *scope, n *ast.FuncCall) {
	name := functionName(n)
	if n.Over == nil && (n.AggWithinGroup || slices.Contains(aggregates, name)) {
		s.aggregates++
		defer func() { s.aggregates-- }()
	}
	if name == "count" && len(n.Args) == 1 && !n.AggDistinct {
		if _, in := r.row(s, n.Args[0].GetColumnRef()); in != nil { // it only tells a row from a missing one
			r.expr(s, n.AggFilter)
			r.expr(s, n.Over)
			r.exprs(s, n.AggOrder)
			return
		}
	}
	r.children(s, n)
}

// indirection resolves (t).column, which reads only that column, and other subscripts and fields.
func (r *resolver) indirection(s *scope, n *ast.A_Indirection) {
	r.exprs(s, n.Indirection)
	if step := n.Indirection[0].GetString_(); step != nil {
		ref := n.Arg.GetColumnRef()
		if rel, in := r.row(s, ref); in != nil {
			r.qualified(in, rel, step.Sval, int(ref.Location))
			return
		}
	}
	r.expr(s, n.Arg)
}

func isStar(n *ast.ColumnRef) bool {
	return n != nil && n.Fields[len(n.Fields)-1].GetAStar() != nil
}

// row returns the relation whose whole row t or t.* means, and its scope. That is nil for anything else.
func (r *resolver) row(s *scope, n *ast.ColumnRef) (relation, *scope) {
	if n == nil {
		return relation{}, nil
	}
	parts := names(n.Fields)
	if isStar(n) {
		return r.qualifier(s, n, parts[:len(parts)-1])
	}
	if len(parts) > 1 {
		return relation{}, nil
	}
	for level := s; level != nil; level = level.outer {
		if named(parts[0], level.visible()...) != nil {
			return relation{}, nil
		}
	}
	at := int(n.Location)
	rel, in := r.relation(s, capture.TableName{Name: parts[0]}, at)
	if in != nil {
		r.references = append(r.references, reference{at: at, parts: 1, table: rel.table, row: true})
	}
	return rel, in
}

// qualifier returns the relation that the names before a column or a * mean, and its scope. If there is
// none, it reports that, and returns a relation with unknown columns.
func (r *resolver) qualifier(s *scope, n *ast.ColumnRef, parts []string) (relation, *scope) {
	at := int(n.Location)
	if len(parts) == 0 || len(parts) > 2 {
		r.refuse(at, "this is not a column: write column, table.column or schema.table.column")
		return relation{open: true}, s
	}
	name := capture.TableName{Name: parts[len(parts)-1]}
	if len(parts) == 2 {
		name.Schema = parts[0]
	}
	rel, in := r.relation(s, name, at)
	if in == nil {
		r.noRelation(s, name, at)
		return relation{open: true}, s
	}
	if name.Schema != "" {
		rel.table.ambiguous = true
	}
	r.references = append(r.references, reference{at: at, parts: len(n.Fields), table: rel.table})
	return rel, in
}

// qualified reads a column of a relation.
func (r *resolver) qualified(in *scope, rel relation, name string, at int) field {
	f, has := r.pick(name, at, rel)
	if !has {
		r.noColumn(name, at, rel)
	}
	r.read(in, f, at)
	return f
}

// columnRef reads a column or a whole row. It returns the column.
func (r *resolver) columnRef(s *scope, n *ast.ColumnRef) (f field) {
	defer func() { r.Values[n] = []*Value{f.value} }()
	at := int(n.Location)
	if rel, in := r.row(s, n); in != nil {
		for _, f := range starOf(rel, at) {
			r.read(in, f, at)
		}
		return field{}
	}
	parts := names(n.Fields)
	name := parts[len(parts)-1]
	if len(parts) > 1 {
		rel, in := r.qualifier(s, n, parts[:len(parts)-1])
		return r.qualified(in, rel, name, at)
	}
	r.references = append(r.references, reference{at: at, parts: 1})
	f, has := r.unqualified(s, name, at)
	if !has {
		var all []relation
		for ; s != nil; s = s.outer {
			all = append(all, s.visible()...)
		}
		r.noColumn(name, at, all...)
	}
	return f
}

// starOf returns the fields that a * at an offset selects from a relation. They are not used yet.
func starOf(rel relation, at int) []field {
	fields := slices.Clone(rel.fields)
	for i, f := range fields {
		if f.table != nil {
			f.table.ordered = true
		}
		fields[i].selectedAt = max(at, 0)
	}
	return fields
}
