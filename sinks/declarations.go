package sinks

import (
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Declarations has the columns of a sink's tables, and the SELECTs of its views.
type Declarations = viewstate.Declarations

// Declarations returns what a gateway needs to find the types of the sink's reports.
func (s *Sink) Declarations() *Declarations {
	d := &Declarations{Edition: s.Edition(), Tables: map[string][]columnlist.Column{}}
	for _, v := range s.spec.rules.Views {
		for _, c := range v.Columns {
			d.Tables[v.Table] = append(d.Tables[v.Table], columnlist.Column{Name: c.Name, Type: c.Type.String()})
		}
	}
	for _, v := range s.spec.rules.Derived {
		d.Views = append(d.Views, plain.View{Name: v.Name, SQL: v.SQL})
	}
	return d
}
