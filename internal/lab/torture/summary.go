package torture

// Summary is the result of a run.
type Summary struct {
	Passed       bool               `json:"passed"`
	Seed         uint64             `json:"seed"`
	Seconds      float64            `json:"seconds"`
	Transactions int                `json:"transactions"`      // in the log
	Trimmed      int64              `json:"trimmed,omitempty"` // transactions that only the archive has
	Outcomes     map[string]int     `json:"outcomes"`          // of all appends
	Faults       map[Fault]int      `json:"faults"`            // how often each of them has hit something
	Missed       map[Fault]int      `json:"missed"`            // how often each of them has hit nothing
	Impossible   map[Fault]string   `json:"impossible,omitempty"`
	Commands     map[string]int     `json:"commands"`         // that waltz cluster status printed, and that were run
	Checks       map[string]float64 `json:"checks"`           // seconds that each check took; those that are missing were not made
	Broken       []string           `json:"broken"`           // promises; empty if none was
	Error        string             `json:"error,omitempty"`  // why the run ended early; it may be a broken promise, too
	Dir          string             `json:"dir,omitempty"`    // empty if it was removed
	Schema       string             `json:"schema,omitempty"` // of a log in PostgreSQL; empty if it was dropped
}

func (s *Summary) countFaults(r *run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Faults, s.Missed, s.Commands, s.Impossible = map[Fault]int{}, r.missed, r.ran, r.impossible
	if s.Broken == nil {
		s.Broken = []string{}
	}
	for _, f := range r.Faults {
		s.Faults[f] = r.hits[f]
		if r.hits[f] == 0 {
			s.Broken = append(s.Broken, string(f)+" has hit nothing, so nothing is proven about it")
		}
	}
}
