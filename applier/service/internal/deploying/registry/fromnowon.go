package registry

// skipsPast reports whether the tables may begin to apply a part of a kind without its past. Each database would
// begin at another transaction, so a service with several can't do that for a kind that writes.
func (p *Program) skipsPast(k *Declared) bool {
	writes := len(k.Changes) > 0 || k.SQL
	return k.FromNowOn && (p.OtherDatabase == "" || !writes)
}

// Alternative ends a refusal that has advised a new Version for tables that lack the past of a kind.
func (p *Program) Alternative() string {
	if p.OtherDatabase == "" {
		return "or, if the past does not matter, declare the kind with FromNowOn"
	}
	return "deploy that in every site; FromNowOn does not help, because " + p.OtherDatabase + " would begin at another transaction"
}
