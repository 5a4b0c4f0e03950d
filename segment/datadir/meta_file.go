package datadir

import (
	"bytes"
	"errors"
	"io/fs"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Each file in meta/ has a copy, which is written before the file itself. Every startup makes the
// two identical before using them, so they can differ only if the last change was interrupted. In
// that case the copy is the newer one, and everything it refers to is already durable.

// saveMeta replaces a file of meta/ and its copy.
func (d *Dir) saveMeta(name string, layout uint32, body []byte) error {
	b := format.MakeMetaFile(d.DirectoryID, layout, body)
	if err := d.PutFile(name+format.CopySuffix, b); err != nil {
		return err
	}
	return d.PutFile(name, b)
}

// RaiseLevel raises the directory's feature level, allowing newer formats. Older releases refuse to
// open the directory afterward.
func (d *Dir) RaiseLevel(level core.Level) error {
	before, err := format.ReadLevel(d.fs)
	if err != nil || before >= level {
		return err
	}
	return d.saveMeta(format.LevelPath, 0, format.LevelBody(level))
}

// PutFile replaces a file in meta/ atomically: it writes a temporary file, syncs it and renames it.
func (d *Dir) PutFile(name string, b []byte) error { return putFile(d.fs, name, b) }

func putFile(files core.FS, name string, b []byte) error {
	if err := format.WriteFile(files, name+format.TempSuffix, b, true); err != nil {
		return err
	}
	return format.RenameDurably(files, name+format.TempSuffix, name)
}

// readFailed reports whether an error from reading a file of meta/ came from the file system. The file may then be
// intact, unlike one that is missing or corrupt.
func readFailed(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && !errors.Is(errno, fs.ErrNotExist)
}

// repairMeta makes each file of meta/ and its copy the same. If a read has failed, the layout that remains may not
// be the one that was loaded, so it is loaded again.
func (d *Dir) repairMeta(o *Options) error {
	if _, err := d.repairMetaFile(format.IdentityPath); err != nil {
		return err
	}
	if differed, err := d.repairMetaFile(format.LayoutPath); err != nil || !differed {
		return err
	}
	if err := d.loadLayout(); err != nil {
		return err
	}
	d.journalFS = d.fs
	return d.findJournal(o)
}

// repairMetaFile makes a file and its copy the same, and reports whether they may have differed.
func (d *Dir) repairMetaFile(name string) (differed bool, _ error) {
	b, bad, err := format.ReadMetaFile(d.fs, name)
	if err != nil {
		return false, err
	}
	if bad != nil {
		if err := d.restoreFromCopy(name, b, bad); err != nil {
			return true, err
		}
	}
	copied, readErr := format.ReadFile(d.fs, name+format.CopySuffix, format.MetaFileBytesMax)
	if readErr == nil && bytes.Equal(copied, b) {
		return bad != nil, nil
	}
	d.log.Info("the copy of a file in meta/ is missing or differs; rewriting it",
		"file", name+format.CopySuffix)
	if err := d.PutFile(name+format.CopySuffix, b); err != nil {
		// An intact but outdated copy must not remain, because it would be trusted.
		if format.CheckMetaFile(copied) == nil || readFailed(readErr) || !errors.Is(err, core.ErrDiskFull) {
			return true, err
		}
		d.log.Warn(msgMetaDiskFull, "file", name+format.CopySuffix)
	}
	return true, nil
}

// restoreFromCopy replaces a file that is unusable for a reason. The copy is never older, so nothing is lost even
// if the file was intact.
func (d *Dir) restoreFromCopy(name string, copied []byte, reason error) error {
	if readFailed(reason) {
		d.log.Warn("cannot read a file in meta/; restoring it from its copy", "file", name, "error", reason)
	} else {
		d.log.Error("a file in meta/ was corrupt; restoring it from its copy", "file", name, "error", reason)
	}
	err := d.PutFile(name, copied)
	if errors.Is(err, core.ErrDiskFull) && d.staysCorrupt(name) {
		d.log.Warn(msgMetaDiskFull, "file", name)
		return nil
	}
	return err
}

const msgMetaDiskFull = "cannot write a file in meta/ because the disk is full; will retry at the next startup"

// staysCorrupt reports whether a file of meta/ can be read and is corrupt, so that later startups
// also use its copy. A file that can't be read may turn out to be intact and older than its copy.
func (d *Dir) staysCorrupt(name string) bool {
	b, err := format.ReadFile(d.fs, name, format.MetaFileBytesMax)
	return err == nil && format.CheckMetaFile(b) != nil
}
