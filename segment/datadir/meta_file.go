package datadir

import (
	"bytes"
	"errors"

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

// repairMeta makes each file of meta/ and its copy the same.
func (d *Dir) repairMeta() error {
	for _, name := range []string{format.IdentityPath, format.LayoutPath} {
		b, bad, err := format.ReadMetaFile(d.fs, name)
		if err != nil {
			return err
		}
		if bad != nil {
			d.log.Error("a file in meta/ was corrupt; restoring it from its copy", "file",
				name, "error", bad)
			err := d.PutFile(name, b)
			if errors.Is(err, core.ErrDiskFull) && d.staysCorrupt(name) {
				d.log.Warn(msgMetaDiskFull, "file", name)
			} else if err != nil {
				return err
			}
		}
		copied, err := format.ReadFile(d.fs, name+format.CopySuffix, format.MetaFileBytesMax)
		if err == nil && bytes.Equal(copied, b) {
			continue
		}
		d.log.Info("the copy of a file in meta/ is missing or differs; rewriting it",
			"file", name+format.CopySuffix)
		if err := d.PutFile(name+format.CopySuffix, b); err != nil {
			// An intact but outdated copy must not remain, because it would be trusted.
			if format.CheckMetaFile(copied) == nil || !errors.Is(err, core.ErrDiskFull) {
				return err
			}
			d.log.Warn(msgMetaDiskFull, "file", name+format.CopySuffix)
		}
	}
	return nil
}

const msgMetaDiskFull = "cannot write a file in meta/ because the disk is full; will retry at the next startup"

// staysCorrupt reports whether a file of meta/ can be read and is corrupt, so that later startups
// also use its copy. A file that can't be read may turn out to be intact and older than its copy.
func (d *Dir) staysCorrupt(name string) bool {
	b, err := format.ReadFile(d.fs, name, format.MetaFileBytesMax)
	return err == nil && format.CheckMetaFile(b) != nil
}
