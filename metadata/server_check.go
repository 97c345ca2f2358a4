package metadata

// Check returns an error if a server can't be announced with its name and address.
func (s Server) Check() error { return s.validate() }
