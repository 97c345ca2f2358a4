package contract

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Catalog has the services of a log.
type Catalog struct {
	Format   int        `json:"format"`
	Services []*Service `json:"services,omitempty"`
	Sinks    []Sink     `json:"sinks,omitempty"`

	Comparison Comparison `json:"comparison,omitzero"`
}

const (
	format       = 1
	jsonBytesMax = 64 << 20
)

// Log is what a catalog needs of a *waltz.Client.
type Log interface {
	Declarations(ctx context.Context) (document []byte, version int64, _ error)
	ReplaceDeclarations(ctx context.Context, document []byte, version int64) (replaced bool, _ error)
}

// Load reads the catalog of a log. If this release can't use it, the error
// wraps [errors.ErrUnsupported].
func Load(ctx context.Context, log Log) (*Catalog, error) {
	return new(Cache).Load(ctx, log)
}

// Parse returns the catalog in a backup's document. It is empty if this release can't read the document.
func Parse(document []byte) *Catalog {
	c, err := decode(document)
	if err != nil {
		return &Catalog{}
	}
	return c
}

// Update changes the catalog atomically, and writes only if it has changed. change may be called several times,
// also with its own result. It may replace a [Kind], a [Table] or a [Sample], but must not edit one.
// If only the write fails, the changed catalog is returned with the error.
func Update(ctx context.Context, log Log, change func(*Catalog) error) (*Catalog, error) {
	return new(Cache).Update(ctx, log, change)
}

// ForBackup returns a document without the part of the comparison that changes under any traffic, so that a backup
// need not store it again and again. The differences and their evidence stay.
func ForBackup(document []byte) []byte {
	c, err := decode(document)
	if err != nil || c.Comparison.Revision == 0 {
		return document
	}

	c.Comparison.keep(func(*Window) bool { return false })
	for _, t := range c.Comparison.Tallies {
		*t = Tally{Copies: t.Copies, Known: t.Known, Gap: t.Gap, CheckedDiscards: t.CheckedDiscards}
	}
	return compress(c.marshal())
}

// ForRestoredLog returns a backup's document without the instances of its databases. They have run on the former log,
// so nobody must wait for them. A document that this release can't read stays as it is.
func ForRestoredLog(document []byte) []byte {
	c, err := decode(document)
	if err != nil {
		return document
	}

	for _, s := range c.Services {
		for _, d := range s.Databases {
			d.Instances = nil
		}
	}
	return compress(c.marshal())
}

func decode(document []byte) (*Catalog, error) {
	c := &Catalog{Format: format}
	if len(document) == 0 {
		return c, nil
	}

	text, err := gzip.NewReader(bytes.NewReader(document))
	if err != nil {
		return nil, err
	}
	err = json.NewDecoder(io.LimitReader(text, jsonBytesMax)).Decode(c)
	if c.Format > format {
		return nil, fmt.Errorf("they have format %d: upgrade Waltz", c.Format)
	}
	return c, err
}

func (c *Catalog) marshal() []byte {
	text, _ := json.Marshal(c) // its types can't fail
	return text
}

func compress(text []byte) []byte {
	const level = 7 // the default leaves text without repetitions, such as hashes, at its full size

	var document bytes.Buffer
	w, _ := gzip.NewWriterLevel(&document, level) // only an invalid level fails
	_, _ = w.Write(text)                          // a buffer can't fail
	_ = w.Close()
	return document.Bytes()
}

// Service returns a service, or nil.
func (c *Catalog) Service(name string) *Service {
	return xslices.Find(c.Services, func(s *Service) bool { return s.Name == name })
}

// Others returns the builds that count, of all services but one.
func (c *Catalog) Others(name string) (all []*Build) {
	for _, s := range c.Services {
		if s.Name != name {
			all = append(all, s.Builds...)
		}
	}
	return all
}

// Listed returns the catalog's copy of a build, or nil unless that build counts.
func (c *Catalog) Listed(b *Build) *Build {
	return xslices.Find(c.Entry(b.Service).Builds, func(other *Build) bool { return other.ID == b.ID })
}

// Chains returns the chains for which any build has a sample.
func (c *Catalog) Chains() (all []string) {
	for _, b := range c.Others("") {
		all = slices.AppendSeq(all, maps.Keys(b.Samples))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (c *Catalog) prune(now time.Time) {
	for _, s := range c.Services {
		s.prune(now)
		s.pruneDatabases()
	}
	c.Services = slices.DeleteFunc(c.Services, func(s *Service) bool { return len(s.Builds) == 0 && !s.Retired })
}
