package rules

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/common/types"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/text/yamlfile"
	"github.com/waltz-log/waltz/internal/text/yamlfile/mistake"
	"github.com/waltz-log/waltz/sinks/internal/expr"
	"github.com/waltz-log/waltz/sinks/internal/file"
)

// The types of columns. While a view is built, Column.Type is what becomes Column.Stated.

// digitsMax is the largest number of digits of a decimal column.
const digitsMax = 38

// cell compiles the expression for a column, and finds out the column's type.
func (b *builder) cell(r *Rule, scope *expr.Scope, column int, e yamlfile.Expr) {
	p := b.compile(r, scope, e)
	if p == nil {
		return
	}
	c := &b.view.Columns[column]
	if c.Type.Kind == schema.Decimal {
		p = p.AsDecimal()
	}
	r.cells = append(r.cells, cell{column, p})
	value := p.Column()
	declared, _ := b.file.Columns.Get(c.Name)
	switch {
	case value.Kind == 0 && (!p.IsNull() || c.Role == RoleKey):
		b.list.Add(e.At, codeType, "column %s can't hold a value that is %s", c.Name, p.Describe())
		return
	case value.Kind == schema.Decimal && value.Scale > digitsMax:
		b.list.Add(e.At, codeType, "the value has up to %d digits after the point, and a column at most %d: use round(…, digits)", value.Scale, digitsMax)
		return
	case declared.Type.Value == "":
		b.infer(column, p, e.At)
	case p.IsNull() && !c.Type.Null && (c.Role == RoleSet || c.Role == RoleOnce):
		b.list.Add(e.At, codeType, "column %s can't be null: write its type with a ?", c.Name)
	}
	if p.IsNull() {
		return
	}
	if !fits(c.Type, value) {
		b.list.Add(e.At, codeType, "column %s is %s, but the value is %s", c.Name, c.Type, p.Describe())
		return
	}
	b.checkRole(c, p, e.At)
	b.warnOfLoss(c, value, declared.Type.Value != "", e.At)
}

// infer makes a column whose type the file leaves out fit an expression. If the first release accepted
// the expression, the column may exist, and only what does no harm to that table is changed: see wider.
func (b *builder) infer(column int, p *expr.Program, at mistake.Place) {
	c, value, wider := &b.view.Columns[column], p.Column(), b.wider[column]
	name := b.view.Table + "." + c.Name
	stated, existed := p.Stated()
	existed = existed && len(p.Corrected) == 0 && b.sink.inputs[0].headers == nil
	if existed && value.Kind == schema.Decimal && stated.Kind == schema.Text && c.Type.Kind != schema.Decimal {
		switch c.Role {
		case RoleMin, RoleMax:
			b.sink.Corrected = append(b.sink.Corrected, "min and max compare decimals as numbers, not as texts")
			existed = false
		case RoleAdd:
			existed = false
		default:
			if c.Type.Kind == 0 {
				b.sink.DecimalChoices = append(b.sink.DecimalChoices, name)
			}
		}
	}
	if slices.Contains(b.sink.DecimalChoices, name) { // later rules may add digits, too
		existed = false
	}
	if p.IsUUID() && value.Kind == schema.Text && c.Role == RoleKey {
		b.list.WarnOfResult(at, codeType, "column %s is a text, so a UUID in capitals is another key: give it the type uuid under columns", c.Name)
	}
	if !existed {
		stated = value
	}
	switch whole := c.Type.Kind == schema.Int64 || c.Type.Kind == schema.Int32; {
	case c.Type.Kind == 0:
		null := c.Type.Null
		c.Type = schema.Type{Kind: stated.Kind, Length: stated.Length, Digits: min(stated.Digits, digitsMax), Scale: stated.Scale}
		c.Type.Null = null || stated.Null && c.Role != RoleKey && c.Role != RoleAdd
		if c.Role == RoleAdd && stated.Kind == schema.Int32 {
			c.Type.Kind = schema.Int64
		}
	case whole && value.Kind == schema.Decimal:
		c.Type.Kind, c.Type.Digits, c.Type.Scale = schema.Decimal, min(19+value.Scale, digitsMax), value.Scale
	case c.Type.Kind == schema.Decimal && value.Scale > c.Type.Scale && !existed:
		c.Type.Digits, c.Type.Scale = min(c.Type.Digits+value.Scale-c.Type.Scale, digitsMax), value.Scale
	}
	if value.Kind == schema.Int64 || value.Kind == schema.Int32 {
		value.Digits = 19
	}
	wider.Digits, wider.Null = max(wider.Digits, value.Digits-value.Scale), wider.Null || value.Null
	b.wider[column] = wider
}

// count notes that a rule counts in a column.
func (b *builder) count(column int, at mistake.Place) {
	switch c := &b.view.Columns[column]; {
	case c.Type.Kind == 0:
		c.Type.Kind = schema.Int64
	case !c.Type.Number():
		b.list.Add(at, codeType, "count needs a number, but column %s is %s", c.Name, c.Type)
	case c.Type.Scale > 0 || c.Type.Kind == schema.Float64:
		b.sink.Corrected = append(b.sink.Corrected, "count adds 1 to a column with digits after the point")
	}
}

// expected returns the expression for the value that a column must have.
func (b *builder) expected(c *Column, p *expr.Program, at mistake.Place) *expr.Program {
	if c.Type.Kind == schema.Decimal {
		p = p.AsDecimal()
	}
	if value := p.Column(); value.Kind != 0 && c.Type.Kind != 0 && !fits(c.Type, value) {
		b.list.Add(at, codeType, "column %s is %s, but the value is %s", c.Name, c.Type, p.Describe())
	}
	return p
}

// fits reports whether a column can hold values of a type.
func fits(column, value schema.Type) bool {
	switch column.Kind {
	case schema.Int64, schema.Int32:
		return value.Kind == schema.Int64 || value.Kind == schema.Int32
	case schema.Decimal:
		return value.Kind == schema.Int64 || value.Kind == schema.Int32 || value.Kind == schema.Decimal || value.Kind == schema.Text
	case schema.Text, schema.UUID, schema.JSON:
		return value.Kind == schema.Text || value.Kind == schema.UUID || value.Kind == schema.JSON || value.Kind == schema.Decimal
	}
	return column.Kind == value.Kind
}

func (b *builder) checkRole(c *Column, p *expr.Program, at mistake.Place) {
	ordered := c.Type.Number() || c.Type.Kind == schema.Text || c.Type.Kind == schema.Date || c.Type.Kind == schema.Timestamp
	switch {
	case (c.Role == RoleMin || c.Role == RoleMax) && !ordered:
		b.list.Add(at, codeType, "%s needs a number, a text, a date or a time, but the value is %s", c.Role, p.Describe())
	case c.Role == RoleAdd && !c.Type.Number():
		b.list.Add(at, codeType, "add needs a number, but the value is %s", p.Describe())
	case c.Role == RoleAdd && c.Type.Kind == schema.Float64:
		b.list.WarnOfResult(at, codeFloat, "the sum of floating-point numbers depends on their order: use an integer or a decimal")
	}
}

// FormerTexts says, for each of the DecimalChoices, how tables of an earlier release can continue.
func (s *Sink) FormerTexts() (all []string) {
	for _, v := range s.Views {
		for _, c := range v.Columns {
			if !slices.Contains(s.DecimalChoices, v.Table+"."+c.Name) {
				continue
			}
			former := schema.Type{Kind: schema.Text, Null: c.Type.Null}
			all = append(all, fmt.Sprintf("the column %s.%s is a decimal, but an earlier release may have stored it as text: "+
				"to keep such a table without a rebuild, add columns: { %[2]s: %q } to it", v.Table, c.Name, former.String()))
		}
	}
	return all
}

// warnOfLoss warns of values that the column can't hold, or treats otherwise than SQL.
func (b *builder) warnOfLoss(c *Column, value schema.Type, declared bool, at mistake.Place) {
	if c.Type.Kind == schema.Decimal && value.Scale > c.Type.Scale {
		b.list.Warn(at, codeDecimal, "the value has up to %d digits after the point, and column %s takes %d: more are an error, so use round(…, %[3]d)", value.Scale, c.Name, c.Type.Scale)
	}
	if value.Kind == schema.Decimal && c.Type.Kind == schema.Text && (c.Role == RoleMin || c.Role == RoleMax) {
		b.list.WarnOfResult(at, codeDecimal, "column %s is a text, so 9 is more than 10 there: give it a decimal type", c.Name)
	}
	switch {
	case !value.Null:
	case c.Role == RoleKey:
		b.list.Warn(at, codeNull, "the value may be null, which is an error in a key: use coalesce, or test it for != null in when")
	case c.Role == RoleAdd:
		b.list.Warn(at, codeNull, "null is left out of a sum, but unlike in SQL, the sum of only nulls is 0: write coalesce(…, 0), or test it for != null in when")
	case declared && !c.Type.Null && (c.Role == RoleSet || c.Role == RoleOnce):
		b.list.Warn(at, codeNull, "the value may be null, which is an error in column %s: use coalesce, or write the column's type with a ?", c.Name)
	}
}

// settleDefault reads the default of a column, whose type is known now.
func (b *builder) settleDefault(c *Column, declared file.Column) {
	text, is := declared.Default.Text()
	if !is || declared.Default.Null() {
		return
	}
	v, err := Parse(text, &c.Type)
	if err == nil && c.Type.Kind == schema.Bytes {
		v, err = valueOf(types.Bytes(v.Text), &c.Type)
	}
	if err != nil {
		b.list.Add(declared.Default.At, codeType, "the default does not fit: %s", err)
		return
	}
	if c.Default = &v; c.Type.Kind == schema.Bytes && v.Text != "" {
		b.sink.Corrected = append(b.sink.Corrected, "the default of bytes is written in hexadecimal")
	}
}

// settleTypes gives the columns their final types.
func (b *builder) settleTypes() {
	for i := range b.view.Columns {
		c := &b.view.Columns[i]
		if c.Type.Kind == 0 && b.list.Err() == nil {
			b.list.Add(b.file.Table.At, codeType, "no rule shows the type of column %s: write it under columns", c.Name)
		}
		c.Stated = c.Type
		if wider, inferred := b.wider[i]; inferred {
			c.Type.Null = c.Type.Null || wider.Null && c.Role != RoleKey && c.Role != RoleAdd
			if c.Role == RoleAdd {
				wider.Digits = digitsMax
			}
			if c.Type.Kind == schema.Decimal {
				c.Type.Digits = max(c.Type.Digits, min(wider.Digits+c.Type.Scale, digitsMax))
			}
		}
		if c.Type.Number() {
			c.one, _ = Parse("1", &c.Type) // 1 is a number of every type
		}
	}
}
