package expr

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"

	"github.com/waltz-log/waltz/internal/sql/schema"
)

// Stated returns the type that CEL's own checker gives the expression, for which a decimal field is a
// text and no operator gives null. It returns false if that checker refuses the expression.
//
// The first release with sinks took the types of columns from there. They are a part of the
// fingerprint of existing tables, so this must never change.
func (p *Program) Stated() (schema.Type, bool) {
	if p.stated == nil {
		return schema.Type{}, false
	}
	checked := p.stated.NativeRep()
	if x := checked.Expr(); x.Kind() == ast.SelectKind && !x.AsSelect().IsTestOnly() {
		if r, has := p.env.provider.records[checked.GetType(x.AsSelect().Operand().ID()).TypeName()]; has {
			f, _ := r.schema.Field(x.AsSelect().FieldName())
			return f.Type, f.Type.Kind != schema.List && f.Type.Kind != schema.Record
		}
	}
	t := p.stated.OutputType()
	null := t.IsAssignableType(types.NullType) && t.Kind() != types.TimestampKind && t.Kind() != types.OpaqueKind
	return schema.Type{Kind: kindOf(t), Null: null}, kindOf(t) != 0
}

// provider tells CEL's checker which fields records have.
type provider struct {
	types.Provider
	records map[string]*record
}

// record is a record type of the schema.
type record struct {
	typ    *types.Type
	schema schema.Type
	fields map[string]*types.FieldType
	needed []bool // fields that an expression reads
}

// add adds a record type and those in it.
func (p *provider) add(t schema.Type) *record {
	r := &record{typ: types.NewObjectType(t.Name), schema: t, fields: map[string]*types.FieldType{}, needed: make([]bool, len(t.Fields))}
	p.records[t.Name] = r
	for _, f := range t.Fields {
		r.fields[f.Name] = &types.FieldType{Type: p.typeOf(f.Type)}
	}
	return r
}

// needAll makes the decoder fill all fields of the records in a type.
func (p *provider) needAll(t *schema.Type) {
	if t.Elem != nil {
		p.needAll(t.Elem)
	}
	if t.Kind == schema.Record {
		p.records[t.Name].needed = slices.Repeat([]bool{true}, len(t.Fields))
		for i := range t.Fields {
			p.needAll(&t.Fields[i].Type)
		}
	}
}

// typeOf returns the type that a field has for CEL's checker.
func (p *provider) typeOf(t schema.Type) *types.Type {
	if t.Map != nil {
		p.typeOf(t.Map.Value) // for the records in it
	}
	switch t.Kind {
	case schema.List:
		return types.NewListType(p.typeOf(*t.Elem))
	case schema.Record:
		return p.add(t).typ
	case schema.Date, schema.Timestamp:
		return scalars[t.Kind]
	case schema.Decimal:
		t.Kind = schema.Text
	}
	if t.Null {
		return types.NewNullableType(scalars[t.Kind])
	}
	return scalars[t.Kind]
}

// FindStructType implements [types.Provider].
func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if r, has := p.records[name]; has {
		return types.NewTypeTypeWithParam(r.typ), true
	}
	return p.Provider.FindStructType(name)
}

// FindStructFieldType implements [types.Provider].
func (p *provider) FindStructFieldType(name, field string) (*types.FieldType, bool) {
	if r, has := p.records[name]; has {
		f, has := r.fields[field]
		return f, has
	}
	return p.Provider.FindStructFieldType(name, field)
}
