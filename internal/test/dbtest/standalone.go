package dbtest

import "fmt"

// StartPostgreSQL starts a server for a program that is not a test. The caller must close it.
func StartPostgreSQL() (*Server, error) { return newPostgreSQL() }

// StartMariaDB starts a server for a program that is not a test. The caller must close it.
func StartMariaDB() (*Server, error) { return newMariaDB() }

// CreateDatabase creates an empty database, which lasts as long as the server, and returns its URL.
func (s *Server) CreateDatabase(name string) (string, error) {
	if err := s.execute("CREATE DATABASE " + name); err != nil {
		return "", fmt.Errorf("%s: create database %s: %w", s.kind.name, name, err)
	}
	return s.URL(name), nil
}
