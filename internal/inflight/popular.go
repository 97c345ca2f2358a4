package inflight

// A transaction that changes a row without reading it leaves the new value unknown, so the next reader has to wait for
// the log. If a row has readers like that, its other writers read it, too. After some changes without a reader, they
// stop again, because reading causes conflicts with other instances.
const (
	unreadMax  = 16
	popularMax = 1024
)

// noteReaderLocked records that a decision has read a row while a transaction in flight changes it.
func (p *Partition) noteReaderLocked(row lineID) {
	if len(p.popular) >= popularMax {
		clear(p.popular)
	}
	p.popular[row] = unreadMax
}

// ReadIfPopular is like [Ticket.Read], for a row that the decision only changes. If others don't need its new value, it
// does nothing, and popular is false. value is nil unless it is in flight.
func (t *Ticket) ReadIfPopular(row Row) (value any, popular bool, err error) {
	r := read{lock: row.Lock, id: row.lineID(), needless: true}
	if !t.p.countUnread(r.id) {
		return nil, false, nil
	}
	c, err := t.read(&r, row, false)
	if c == nil {
		return nil, true, err
	}
	return c.Value, true, nil
}

// countUnread counts a change of a row that its decision has not read, and reports whether the row is popular.
func (p *Partition) countUnread(row lineID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := p.popular[row]
	if left > 0 {
		p.popular[row]--
	}
	return left > 0
}
