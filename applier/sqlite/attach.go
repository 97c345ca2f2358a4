package sqlite

import (
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/internal/text/fileurl"
)

// attaching is the snapshot of a service. A later version reads the application's other tables from the first file.
type attaching struct {
	anydb.SQL
	session *session
}

// Attach adds an existing file until the snapshot ends.
func (a attaching) Attach(file, schema string) error {
	if a.session.attached == schema {
		return nil
	}

	address := fileurl.New("file", file, "mode=rw")
	if _, err := a.session.exec("ATTACH ? AS ?", address, schema); err != nil {
		return err
	}
	a.session.attached = schema
	return nil
}

// detach keeps later snapshots from finding the tables of an attached file.
func (s *session) detach() (err error) {
	if s.attached != "" {
		_, err = s.exec("DETACH ?", s.attached)
		s.attached = ""
	}
	return err
}
