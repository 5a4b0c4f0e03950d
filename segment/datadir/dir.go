package datadir

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Options control how a data directory is created or changed at startup.
type Options struct {
	// Shards is the number of shards that the node runs with.
	Shards int
	// JournalBytes is the size of one shard's journal. JournalFileBytes is the size of each file.
	JournalBytes, JournalFileBytes int64
	// FreeBytesMin is storage.min-free. Journals in the data directory never grow into it.
	FreeBytesMin int64
	// JournalDir is the absolute path of the directory for the journal, or "" for the data directory.
	JournalDir string
	// OpenJournalDir opens a journal directory. It may be called repeatedly for the same path. If it
	// is nil, the journal can only be in the data directory.
	OpenJournalDir func(path string) (core.FS, error)
	// Path is the data directory's absolute path, which is recorded in the journal directory.
	Path string
	// Rand generates the identity and the salts. If it is nil, crypto/rand is used.
	Rand io.Reader
	Log  *slog.Logger
	// Sleep blocks between the rereads of a journal that looks corrupt. See suspect.Rounds.
	Sleep func(nanos int64)

	keepJournalSize bool // set after the journals have failed to grow
}

const (
	// JournalFileBytesDefault and JournalFilesDefault make a journal of 256 MiB per shard.
	JournalFileBytesDefault = 64 << 20
	JournalFilesDefault     = 4
	// JournalFileBytesMin fits a file header and a few journal groups, each with the largest frame
	// of combined small batches.
	JournalFileBytesMin = 1 << 20
	// journalFilesMin allows for one file being written, one being emptied, and one free.
	journalFilesMin = 3
	// journalFilesMax bounds the list in meta/.
	journalFilesMax = 1024
)

// Dir is an open data directory: its identity, its shard layout and the list of journal files.
type Dir struct {
	fs   core.FS
	path string
	log  *slog.Logger
	rand io.Reader

	// DirectoryID is random per data directory, so that foreign or restored files are detected.
	// ClusterID is assigned at the first startup.
	DirectoryID [16]byte
	ClusterID   string

	mu       sync.Mutex // shards open in parallel, and each may add a file
	layout   uint32
	shards   int
	journals [][]format.JournalFile // per shard

	journalFS  core.FS
	journalDir format.JournalDir // its tokens are under mu

	clock clockStart // under mu

	// JournalFiles is the intended number of journal files per shard. There can be more after a
	// change of the shard count or an interrupted startup.
	JournalFiles int

	loneSegments sync.Map // of *LoneSegment, by directory
}

// Shards is the number of shards of the layout.
func (d *Dir) Shards() int { return d.shards }

// Layout numbers the shard layout; it rises when the number of shards changes, or the journal moves or grows.
func (d *Dir) Layout() uint32 { return d.layout }

// Journal returns the location of a shard's journal.
func (d *Dir) Journal(shard core.ShardID) *replay.Location {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &replay.Location{Files: d.journalFS, DirectoryID: d.DirectoryID, Layout: d.layout, Shard: shard,
		Listed: d.journals[shard]}
}

// Open opens a data directory, creating it at the first startup, and moves the journals if the
// number of shards or the journal directory changed, or if they must grow. It blocks. If a crash
// interrupts a step, the next startup repeats or finishes it.
func Open(files core.FS, o Options) (*Dir, error) {
	if err := checkRestoreFinished(files); err != nil {
		return nil, err
	}
	return open(files, o)
}

func open(files core.FS, o Options) (*Dir, error) {
	if err := o.applyDefaults(); err != nil {
		return nil, err
	}
	d := &Dir{fs: files, path: o.Path, journalFS: files, log: o.Log, rand: o.Rand,
		JournalFiles: int(o.JournalBytes / o.JournalFileBytes)}
	level, err := format.ReadLevel(d.fs)
	if err != nil {
		return nil, err
	}
	identity, err := format.FileExists(d.fs, format.IdentityPath)
	if err != nil {
		return nil, err
	}
	layout, err := format.FileExists(d.fs, format.LayoutPath)
	if err != nil {
		return nil, err
	}
	if !identity || !layout {
		if err := d.checkUnused(identity, layout); err != nil {
			return nil, err
		}
		if err := d.create(identity, &o); err != nil {
			return nil, fmt.Errorf("cannot create the data directory: %w", err)
		}
		return d, d.RenewJournalToken(false)
	}
	if err := d.loadIdentity(); err != nil {
		return nil, err
	}
	if err := d.loadLayout(); err != nil {
		return nil, err
	}
	if err := d.checkJournalMove(&o, level); err != nil {
		return nil, err
	}
	if err := d.findJournal(&o); err != nil {
		return nil, err
	}
	if err := d.loadClock(); err != nil {
		return nil, err
	}
	if err := d.repairMeta(&o); err != nil {
		return nil, err
	}
	// The previous process may have exited after renaming files in meta/ but before syncing the
	// directory. Sync it now, so that the renames are durable before any change that depends on
	// them, such as removing another layout.
	if err := files.SyncDir(format.MetaDir); err != nil {
		return nil, err
	}
	if err := d.removeOtherLayouts(); err != nil {
		return nil, err
	}
	if d.journalDir.Path != o.JournalDir {
		if err := d.changeLayout(&o); err != nil {
			return nil, fmt.Errorf("cannot move the journal: %w", err)
		}
	} else if d.shards != o.Shards {
		if err := d.changeLayout(&o); err != nil {
			return nil, fmt.Errorf("cannot change from %d shards to %d: %w", d.shards, o.Shards,
				err)
		}
	} else if !o.keepJournalSize {
		if err := d.growJournals(&o); err != nil {
			// Opening the directory again cleans up, as it does after a crash.
			d.log.Warn("cannot grow the journals to storage.journal-size; will retry at the next startup", "error", err)
			o.keepJournalSize = true
			return open(files, o)
		}
	}
	d.JournalFiles = d.intendedFiles(&o)
	if err := d.RenewJournalToken(false); err != nil {
		return nil, err
	}
	return d, format.MakeTopDir(files, format.TopicsDir)
}

func (o *Options) applyDefaults() error {
	if o.Shards < 1 || o.Shards > core.ShardsMax {
		return fmt.Errorf("%w: the number of shards is %d, but must be 1 to %d", format.ErrLayout, o.Shards,
			core.ShardsMax)
	}
	o.JournalFileBytes = cmp.Or(o.JournalFileBytes, JournalFileBytesDefault)
	o.JournalBytes = cmp.Or(o.JournalBytes, JournalFilesDefault*o.JournalFileBytes)
	if o.JournalFileBytes < JournalFileBytesMin || o.JournalFileBytes%core.DiskAlignment != 0 ||
		o.JournalFileBytes > 1<<30 {
		return fmt.Errorf("%w: the journal file size is %d bytes, but must be a multiple of %d between %d and %d",
			format.ErrLayout,
			o.JournalFileBytes, core.DiskAlignment, JournalFileBytesMin, 1<<30)
	}
	if n := o.JournalBytes / o.JournalFileBytes; n < journalFilesMin || n > journalFilesMax {
		return fmt.Errorf("%w: a journal of %d bytes with %d bytes per file needs %d files, but the number of files must be %d to %d",
			format.ErrLayout,
			o.JournalBytes, o.JournalFileBytes, n, journalFilesMin, journalFilesMax)
	}
	if o.OpenJournalDir == nil {
		o.OpenJournalDir = func(string) (core.FS, error) { return nil, errors.ErrUnsupported }
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return nil
}

// checkUnused prevents a data directory that lost files in meta/ from being mistaken for a new one.
// Initialization writes the layout file last, and topics/ is created after that. If either exists,
// the directory is not new.
func (d *Dir) checkUnused(identity, layout bool) error {
	if layout {
		return fmt.Errorf("%w: %s is missing, but %s exists: restore the missing file or use another data directory",
			format.ErrLayout, format.IdentityPath, format.LayoutPath)
	}
	isJournalDir, err := format.FileExists(d.fs, format.JournalIDPath)
	if err != nil {
		return err
	}
	if isJournalDir {
		return errors.New("it is a broker's journal directory (storage.journal-dir); set storage.data-dir to that broker's data directory")
	}
	entries, err := d.fs.List(format.TopicsDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) > 0 {
		return fmt.Errorf("%w: %s is missing although %s/ holds data: restore it or start with another folder",
			format.ErrLayout, format.LayoutPath, format.TopicsDir)
	}
	return nil
}

// create initializes a directory that is empty or was left by an interrupted attempt. The layout
// file is written last, so if it is missing, no data was ever stored.
func (d *Dir) create(identity bool, o *Options) error {
	if err := format.MakeTopDir(d.fs, format.MetaDir); err != nil {
		return err
	}
	if identity {
		if err := d.loadIdentity(); err != nil {
			return err
		}
	} else {
		var b [32]byte
		if _, err := io.ReadFull(d.rand, b[:]); err != nil {
			return err
		}
		copy(d.DirectoryID[:], b[:16])
		d.ClusterID = hex.EncodeToString(b[16:])
		if err := d.saveMeta(format.IdentityPath, 0, b[16:]); err != nil {
			return err
		}
	}
	if err := d.removeOtherLayouts(); err != nil {
		return err
	}
	if err := d.claimJournalDir(o); err != nil {
		return err
	}
	journals, err := d.planJournals(o, make([]int64, o.Shards))
	if err != nil {
		return err
	}
	d.shards, d.layout, d.journals = o.Shards, 1, journals
	if err := d.createJournals(d.layout, d.journals); err != nil {
		return err
	}
	if err := d.saveLayout(); err != nil {
		return err
	}
	return format.MakeTopDir(d.fs, format.TopicsDir)
}

// createJournals durably creates a layout's directories and files. Each shard's first file is
// zeroed immediately, and the others in the background after startup.
func (d *Dir) createJournals(layout uint32, journals [][]format.JournalFile) error {
	for shard := range journals {
		dir := format.ShardDir(layout, core.ShardID(shard))
		if err := d.journalFS.MakeDir(dir); err != nil {
			return err
		}
		for i, listed := range journals[shard] {
			if err := d.createJournal(layout, core.ShardID(shard), listed, i == 0); err != nil {
				return err
			}
		}
		if err := d.journalFS.SyncDir(dir); err != nil {
			return err
		}
	}
	return format.SyncDirs(d.journalFS, format.LayoutDir(layout), ".")
}

func (d *Dir) createJournal(layout uint32, shard core.ShardID, listed format.JournalFile,
	zero bool) error {
	name := format.JournalPath(layout, shard, listed.Number)
	f, err := d.journalFS.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	d.disableCopyOnWrite(name)
	h := format.FileHeader{
		Kind: format.FileJournal, DirectoryID: d.DirectoryID, Layout: layout, Shard: shard,
		FileNumber:     listed.Number,
		FileGeneration: 1, Salt: d.Salt(),
	}
	if err := h.Write(f); err != nil {
		return err
	}
	if zero {
		if err := ZeroFile(f, format.FileHeaderBytes, listed.Bytes); err != nil {
			return err
		}
	}
	return f.Sync()
}

// ZeroBytes is the size of each write of zeros.
const ZeroBytes = 1 << 20

// zeroBuffer is aligned for direct I/O, and is never written to.
var zeroBuffer = sync.OnceValue(func() []byte { return core.HeapSlabs{}.Get(ZeroBytes).Bytes })

// ZeroFile writes zeros over [from, to), so that later syncs have no metadata to write.
func ZeroFile(f core.File, from, to int64) error {
	if err := f.Allocate(from, to-from); err != nil {
		return err
	}
	zeros := zeroBuffer()
	for at := from; at < to; {
		n := min(int64(len(zeros)), to-at)
		if _, err := f.WriteAt(zeros[:n], at); err != nil {
			return err
		}
		at += n
	}
	return nil
}

func (d *Dir) Salt() uint64 {
	var b [8]byte
	if _, err := io.ReadFull(d.rand, b[:]); err != nil {
		panic("cannot generate random numbers: " + err.Error())
	}
	return binary.BigEndian.Uint64(b[:])
}

func (d *Dir) loadIdentity() (err error) {
	d.DirectoryID, d.ClusterID, err = format.ReadIdentity(d.fs)
	return err
}

func (d *Dir) loadLayout() error {
	l, err := format.ReadLayout(d.fs, d.DirectoryID)
	d.layout, d.shards, d.journals, d.journalDir = l.Number, len(l.Journals), l.Journals, l.JournalDir
	return err
}

func (d *Dir) saveLayout() error {
	l := format.Layout{Number: d.layout, Journals: d.journals, JournalDir: d.journalDir}
	return d.saveMeta(format.LayoutPath, l.Number, l.Body())
}

// removeOtherLayouts cleans up after an interrupted change of the layout. It removes a new
// layout that was never activated, or an old one that was left over.
func (d *Dir) removeOtherLayouts() error {
	if d.journalDir.Path != "" {
		if err := removeLayouts(d.journalFS, d.layout); err != nil {
			return err
		}
	}
	return removeLayouts(d.fs, d.layout)
}

const layoutPrefix = "layout-"

// removeLayouts removes the journals of all layouts but one. If keep is 0, it removes all of them.
func removeLayouts(files core.FS, keep uint32) error {
	entries, err := files.List(".")
	if err != nil {
		return err
	}
	removed := false
	for _, e := range entries {
		if e.IsDir && strings.HasPrefix(e.Name, layoutPrefix) &&
			(keep == 0 || e.Name != format.LayoutDir(keep)) {
			if err := files.RemoveAll(path.Clean(e.Name)); err != nil {
				return err
			}
			removed = true
		}
	}
	if !removed {
		return nil
	}
	return files.SyncDir(".")
}
