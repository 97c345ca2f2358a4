package registry

// HasDeclared reports whether any program on these tables has had a field.
func (k *Kind) HasDeclared(path string) bool {
	part := k.field(path)
	return part != nil && part.Type != ""
}
