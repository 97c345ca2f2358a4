package server

type readers struct{}

func newReaders(Options) (*readers, error) { return &readers{}, nil }
