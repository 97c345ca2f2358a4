package journal

import (
	"errors"
	"fmt"
	"path"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// Place is a position in the journal.
type Place struct {
	File   uint64
	Offset int64
}

func (p Place) String() string { return fmt.Sprintf("%s at %d", FileName(p.File), p.Offset) }

// Replayer receives what Replay finds. Replay calls its methods in the order in which the
// journal was written.
type Replayer interface {
	// Entry is called for each undamaged entry. The body of the entry lies at the
	// position at, and is valid only during the call. opens is true for entries in the
	// first group of a file.
	Entry(e Entry, at Place, opens bool) error
	// Lost is called for an entry whose body is damaged. The other fields of e are right.
	Lost(e Entry, at Place, why string)
	// Gap is called for a place where entries can't be read. Nobody knows how many there
	// were, and of which replicas.
	Gap(at Place, why string)
	// Odd is called for damage that has lost no entry.
	Odd(at Place, why string)
}

// Found says what Replay has found on the disk.
type Found struct {
	Files   []uint64        // numbers of the files that have groups, in order
	Next    uint64          // number of the next file to write; it may exist already, unused
	Seq     uint64          // sequence number of the next group
	Damaged map[uint64]bool // numbers of the files with damage

	Torn Place // where the last write was cut short; zero if it was not

	// Unsure is the last complete group, if its sync may have failed. Such a group may be
	// in the page cache only.
	Unsure Range
}

// Range is a part of a journal file: the bytes from From to before To.
type Range struct {
	File     uint64
	From, To int64
}

// Replay reads and verifies all groups of the journal in dir, and passes their entries to
// r. It skips a torn end of the journal. Damage is not an error, but is reported to r. An
// error means that the journal can't be read at all, or that this process must not use it
// (header.ErrOtherCluster, header.ErrNewerFormat).
func Replay(fsys vfs.FS, dir, cluster string, r Replayer) (Found, error) {
	numbers, err := listFiles(fsys, dir)
	if err != nil {
		return Found{}, fmt.Errorf("list journal %s: %w", dir, err)
	}
	m, state, err := readMark(fsys, dir)
	if err != nil {
		return Found{}, fmt.Errorf("read mark of journal %s: %w", dir, err)
	}
	s := &scan{fs: fsys, dir: dir, cluster: cluster, mark: m, r: r, lost: map[uint64]unread{}, found: Found{Seq: 1, Damaged: map[uint64]bool{}}}
	switch {
	case state == markDamaged:
		s.r.Odd(Place{File: 0}, "the mark of what was synced is damaged")
	case state == markMissing && len(numbers) > 0:
		s.r.Odd(Place{File: 0}, "the mark of what was synced is missing")
	}
	if err := s.run(numbers); err != nil {
		return s.found, err
	}
	for _, n := range numbers {
		if l, ok := s.lost[n]; ok && !s.found.Damaged[n] {
			s.odd(l.at, l.why)
		}
	}
	return s.found, nil
}

// scan is the state of one call of Replay.
type scan struct {
	fs      vfs.FS
	dir     string
	cluster string
	mark    mark
	r       Replayer
	found   Found
	started bool  // a group was seen, so found.Seq is known
	newest  Range // the last complete group
	pending []bad // places after newest where no complete group was found
	win     window
	lost    map[uint64]unread // first unreadable block of each file
	failed  error             // the disk has failed, so what was found can't be trusted
}

// unread is a block that the disk can't read.
type unread struct {
	at  Place
	why string
}

// bad is a place without a complete group. The place may be unused, torn or damaged. Only
// the groups and files after it show which.
type bad struct {
	at   Place
	head head // header of the incomplete group, if have is true
	have bool
}

func (s *scan) run(numbers []uint64) error {
	var last uint64
	for _, n := range numbers {
		if last != 0 && n != last+1 {
			s.gap(Place{File: last + 1}, fmt.Sprintf("%s is missing", FileName(last+1)))
		}
		used, err := s.file(n)
		if err != nil {
			return fmt.Errorf("replay journal file %s: %w", path.Join(s.dir, FileName(n)), err)
		}
		s.found.Files = append(s.found.Files, n)
		if last = n; n == numbers[len(numbers)-1] {
			s.end(n, used)
		}
	}
	if n := s.newest; n.File > 0 && !s.mark.covers(n.File, n.From) {
		s.found.Unsure = n
	}
	s.found.Next = last // the last file exists and is unused
	if n := len(s.found.Files); n > 0 && s.found.Files[n-1] == last || last == 0 {
		s.found.Next++
	}
	if s.mark.file > last {
		s.gap(Place{File: s.mark.file}, fmt.Sprintf("%s is missing", FileName(s.mark.file)))
		s.found.Next = s.mark.file + 1
	}
	return s.failed
}

// end decides whether the places after the last complete group are damage. They are if they
// lie before the mark. Otherwise they are unused or a torn end, and end ignores them.
func (s *scan) end(number uint64, used bool) {
	for _, b := range s.pending {
		if s.mark.covers(b.at.File, b.at.Offset) {
			used = used || b.at.File == number
			if !s.salvaged(b) {
				s.gap(b.at, "a group can't be read")
			}
		} else if b.have {
			s.found.Torn = b.at
		}
	}
	if !used {
		s.found.Files = s.found.Files[:len(s.found.Files)-1]
	}
}

// file replays one file and reports whether it has a complete group.
func (s *scan) file(number uint64) (used bool, err error) {
	f, err := s.fs.Open(path.Join(s.dir, FileName(number)))
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	s.win = window{f: f, size: size, lost: func(offset int64, why error) { s.unreadable(Place{File: number, Offset: offset}, why) }}
	headErr := checkHeader(f, s.cluster, number)
	if headErr != nil && !errors.Is(headErr, header.ErrDamaged) {
		return false, headErr
	}
	used, err = s.groups(number, size)
	if used && headErr != nil {
		s.odd(Place{File: number}, headErr.Error())
	}
	return used, err
}

// groups replays the groups of a file and reports whether there are any.
func (s *scan) groups(number uint64, size int64) (used bool, err error) {
	for off := int64(Block); off < size; {
		h, b, state, err := s.group(number, off)
		if err != nil {
			return used, err
		}
		if state != groupWhole {
			off += s.noGroup(bad{at: Place{File: number, Offset: off}, head: h, have: state == groupTorn})
			continue
		}
		s.bridge(h)
		if err := s.entries(h, b); err != nil {
			return used, err
		}
		used = true
		off += int64(h.length)
		s.newest = Range{File: number, From: off - int64(h.length), To: off}
	}
	if synced := s.mark.file == number && s.mark.end > size; synced || size <= Block {
		s.noGroup(bad{at: Place{File: number, Offset: size}}) // the file has lost its end
	}
	return used, nil
}

// unreadable notes a block that the disk can't read. Only the first such block of a file is
// reported: with the entries that were lost, or as damage that has lost nothing.
func (s *scan) unreadable(at Place, why error) {
	if _, known := s.lost[at.File]; !known {
		s.lost[at.File] = unread{at: at, why: why.Error()}
	}
}

// noGroup notes a place without a complete group. It returns how many bytes after this
// place the next group may begin.
func (s *scan) noGroup(b bad) int64 {
	if b.have {
		s.pending = append(s.pending, b)
		return int64(b.head.length)
	}
	n := len(s.pending)
	if n == 0 || s.pending[n-1].have || s.pending[n-1].at.File != b.at.File {
		s.pending = append(s.pending, b)
	}
	return Block
}

// bridge decides whether the pending places are damage, after the complete group h was found
// behind them. If h has the next sequence number, no group is missing. Then these places
// are the unused or torn end of the last file. Otherwise they are damage.
func (s *scan) bridge(h head) {
	pending := s.pending
	s.pending = nil
	switch {
	case s.started && h.seq == s.found.Seq:
		return
	case !s.started && len(pending) == 0:
		s.found.Seq = h.seq // the oldest file's first group
		return
	}
	at := Place{File: h.file, Offset: h.offset}
	for _, b := range pending {
		if !s.salvaged(b) {
			s.found.Damaged[b.at.File] = true
			at = b.at
			break
		}
	}
	if s.found.Seq != h.seq {
		s.gap(at, fmt.Sprintf("groups before %d can't be read", h.seq))
	}
}

// salvaged replays the entries of a damaged group, as far as they can still be read. It
// returns false if the group is not the next one in the journal, or can't be read at all.
func (s *scan) salvaged(b bad) bool {
	if !b.have || s.started && b.head.seq != s.found.Seq {
		return false
	}
	raw, err := s.reread(b)
	if err != nil {
		s.failed = fmt.Errorf("read the damaged group in %s again: %w", b.at, err)
		return false
	}
	s.started, s.found.Seq = true, b.head.seq+1
	s.odd(b.at, "a group's checksum is wrong")
	for i, off := 0, groupHeader; i < b.head.count; i++ {
		e, n, err := readEntry(raw[off:])
		at := Place{File: b.at.File, Offset: b.at.Offset + int64(off)}
		if err != nil {
			s.gap(at, err.Error())
			return true
		}
		at.Offset += entryHeader
		s.salvage(e, at, b.at.Offset == Block)
		off += n
	}
	return true
}

// salvage passes one entry of a damaged group to the Replayer.
func (s *scan) salvage(e Entry, at Place, opens bool) {
	if err := checkBody(e); err != nil {
		s.r.Lost(e, at, err.Error())
		return
	}
	if err := s.r.Entry(e, at, opens); err != nil {
		s.r.Lost(e, at, err.Error())
	}
}

// checkBody verifies the body of an entry without the checksum of its group.
func checkBody(e Entry) error {
	switch e.Kind {
	case Records:
		_, err := record.Frame(e.Body).Check()
		return err
	case State, Damaged, Trim:
		if _, ok := StateContent(e.Body); !ok {
			return errors.New("a replica's state is damaged")
		}
	}
	return nil
}

func (s *scan) reread(b bad) ([]byte, error) {
	f, err := s.fs.Open(path.Join(s.dir, FileName(b.at.File)))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	w := window{f: f, lost: func(int64, error) {}}
	raw := make([]byte, b.head.length)
	return raw, w.read(raw, b.at.Offset)
}

func (s *scan) odd(at Place, why string) {
	s.found.Damaged[at.File] = true
	s.r.Odd(at, why)
}

func (s *scan) gap(at Place, why string) {
	s.found.Damaged[at.File] = true
	if l, ok := s.lost[at.File]; ok {
		why += ": " + l.why
	}
	s.r.Gap(at, why)
}

// entries passes the entries of a complete group to the Replayer.
func (s *scan) entries(h head, b []byte) error {
	off := groupHeader
	for range h.count {
		e, n, err := readEntry(b[off:])
		if err != nil { // not damage, since the checksum of the group is right
			return fmt.Errorf("group %d at %d: %w", h.seq, h.offset, err)
		}
		at := Place{File: h.file, Offset: h.offset + int64(off) + entryHeader}
		if err := s.r.Entry(e, at, h.offset == Block); err != nil {
			return fmt.Errorf("group %d at %d: %s of partition %d: %w", h.seq, h.offset, e.Kind, e.Partition, err)
		}
		off += n
	}
	s.started, s.found.Seq = true, h.seq+1
	return nil
}

// groupState says what was found at a place.
type groupState uint8

const (
	groupNone  groupState = iota // no header of a group
	groupTorn                    // a header, but the bytes after it are wrong
	groupWhole                   // a complete group
)

// next returns a place in the journal, with the lowest sequence number that a new group
// there can have.
func (s *scan) next(number uint64, off int64) place {
	if !s.started {
		return place{file: number, offset: off}
	}
	return place{file: number, offset: off, seq: s.found.Seq}
}

// group reads the group at an offset of the file, if there is one.
func (s *scan) group(number uint64, off int64) (head, []byte, groupState, error) {
	b, err := s.win.at(off, Block)
	if err != nil {
		return head{}, nil, groupNone, err
	}
	h, ok := readHead(b)
	if !ok || !h.belongs(s.next(number, off)) || off+int64(h.length) > s.win.size {
		return head{}, nil, groupNone, nil
	}
	b, err = s.win.at(off, h.length)
	if err != nil {
		return head{}, nil, groupNone, err
	}
	if !h.whole(b) {
		return h, nil, groupTorn, nil
	}
	return h, b, groupWhole, nil
}
