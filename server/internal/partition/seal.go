package partition

// sealable is an optional interface of a [Session]. Nothing is appended in a sealed session.
type sealable interface{ Sealed() bool }

func isSealed(session Session) bool {
	s, ok := session.(sealable)
	return ok && s.Sealed()
}

// Sealed reports whether the partition is open, and refuses appends because the log is sealed.
func (p *Partition) Sealed() bool {
	s := p.session.Load()
	return s != nil && isSealed(s.Session)
}
