package host

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/base/atomicfile"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

// The file "peers" in the folder of the storage has a JSON object, and then its CRC-32C in four bytes,
// little endian. It may be lost: the next sessions tell everything again.
const (
	peersName     = "peers"
	peersVersion  = 1
	peersBytesMax = 64 << 20
)

// known is what servers have told a storage about its cluster. The storage never acts on it. It is for
// commands that must know a partition's other replicas, and can't ask the metadata.
type known struct {
	FormatVersion int                        `json:"format_version"`
	Name          string                     `json:"name"`     // as servers call this storage
	Storages      map[string]string          `json:"storages"` // addresses by name; replaced, never changed
	Members       map[txn.Partition][]string `json:"members"`  // of the session that each replica has installed
}

// peers keeps what is known, and writes it in the background, so that no session waits for that.
type peers struct {
	fs     vfs.FS
	dir    string
	logger *slog.Logger
	saving sync.WaitGroup

	mu      sync.Mutex
	known   known
	dirty   bool // the file is older than known
	running bool // save is running
	closed  bool
}

// loadPeers reads the file. If it can't, nothing is known.
func loadPeers(fsys vfs.FS, dir string, logger *slog.Logger) *peers {
	p := &peers{fs: fsys, dir: dir, logger: logger}
	if err := p.read(); err != nil {
		p.known = known{}
		if !errors.Is(err, fs.ErrNotExist) {
			logger.Warn("the list of the other storages can't be read, the next session writes it again", "file", path.Join(dir, peersName), "error", err)
		}
	}
	if p.known.FormatVersion = peersVersion; p.known.Members == nil {
		p.known.Members = map[txn.Partition][]string{}
	}
	return p
}

func (p *peers) read() error {
	f, err := p.fs.Open(path.Join(p.dir, peersName))
	if err != nil {
		return err
	}
	defer f.Close() // only read
	size, err := f.Size()
	if err != nil || size < 4 || size > peersBytesMax {
		return errors.Join(fmt.Errorf("it has %d bytes", size), err)
	}
	b := make([]byte, size)
	if err := vfs.ReadFull(f, b, 0); err != nil {
		return err
	}
	if binary.LittleEndian.Uint32(b[size-4:]) != record.Checksum(b[:size-4]) {
		return errors.New("its checksum is wrong")
	}
	if err := json.Unmarshal(b[:size-4], &p.known); err != nil {
		return err
	}
	if p.known.FormatVersion != peersVersion {
		return fmt.Errorf("it has format %d, not %d", p.known.FormatVersion, peersVersion)
	}
	return nil
}

// setStorages notes the storages of the cluster, if a caller has named any.
func (p *peers) setStorages(name string, storages map[string]string) {
	if len(storages) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dirty = p.dirty || name != p.known.Name || !maps.Equal(storages, p.known.Storages)
	p.known.Name, p.known.Storages = name, storages
	p.saveLocked()
}

// setMembers notes the members of the session that a replica has installed. They are empty if the
// server has not named them.
func (p *peers) setMembers(partition txn.Partition, members []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(members, p.known.Members[partition]) {
		p.known.Members[partition], p.dirty = members, true
	}
	p.saveLocked()
}

func (p *peers) storages() (name string, all map[string]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known.Name, p.known.Storages
}

func (p *peers) members(partition txn.Partition) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known.Members[partition]
}

func (p *peers) saveLocked() {
	if p.dirty && !p.running && !p.closed {
		p.running = true
		p.saving.Go(p.save)
	}
}

// save writes the file until it is up to date. After an error, the next session tries again.
func (p *peers) save() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.dirty {
		b, err := json.Marshal(p.known)
		p.dirty = false
		p.mu.Unlock()
		if err == nil {
			err = atomicfile.Write(p.fs, path.Join(p.dir, peersName), binary.LittleEndian.AppendUint32(b, record.Checksum(b)))
		}
		p.mu.Lock()
		if err != nil {
			p.logger.Warn("the list of the other storages was not written", "error", err)
			p.dirty = true
			break
		}
	}
	p.running = false
}

// close waits until the file is written. Nothing is written afterwards.
func (p *peers) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.saving.Wait()
}
