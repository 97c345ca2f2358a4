package sinks

import "github.com/waltz-log/waltz/internal/sql/viewstate"

// Declarations has the columns of a sink's tables, and the SELECTs of its views.
type Declarations = viewstate.Declarations

// Declarations returns what a gateway needs to find the types of the sink's reports.
func (s *Sink) Declarations() *Declarations { return new(s.spec.rules.Declared) }
