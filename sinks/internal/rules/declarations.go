package rules

import (
	"github.com/waltz-log/waltz/internal/base/peer"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// declare fills [Sink.Declared]. The rules must have no mistakes.
func (s *Sink) declare() {
	d := viewstate.Declarations{Edition: peer.Edition, Tables: map[string][]columnlist.Column{}}
	for _, v := range s.Views {
		for _, c := range v.Columns {
			d.Tables[v.Table] = append(d.Tables[v.Table], columnlist.Column{Name: c.Name, Type: c.Type.String()})
		}
	}
	for _, v := range s.Derived {
		d.Views = append(d.Views, plain.View{Name: v.Name, SQL: v.SQL})
	}
	s.Declared = d
}
