package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The journal overwrites disk blocks that its files already have, so it keeps working on a full
// disk: there is always room for checkpoints, log start changes and state changes. On a
// copy-on-write file system, however, an overwrite needs free space. Some need it always, others
// only when a copy of the file shares the block. A journal write that finds no space terminates the
// process.

// blockOwner is a file system that can give a file blocks of its own.
type blockOwner interface {
	// OwnBlocks returns an error wrapping core.ErrDiskCopyOnWrite if the file can't own its blocks.
	OwnBlocks(path string) error
}

// disableCopyOnWrite arranges for a new, empty journal file to be overwritten in place. Failures
// are reported when the shard opens the file.
func (d *Dir) disableCopyOnWrite(name string) {
	if owner, ok := d.journalFS.(blockOwner); ok {
		_ = owner.OwnBlocks(name)
	}
}

// AllocateJournal gives a shard's journal files their own blocks before anything is written to them. If the
// file system can't overwrite them in place, that is logged, and the journal is used as it is.
func (d *Dir) AllocateJournal(shard core.ShardID) error {
	owner, ok := d.journalFS.(blockOwner)
	if !ok {
		return nil
	}
	var lastErr error
	for _, l := range d.Journal(shard).Listed {
		name := format.JournalPath(d.layout, shard, l.Number)
		err := owner.OwnBlocks(name)
		if errors.Is(err, core.ErrDiskCopyOnWrite) {
			err = d.replaceJournal(owner, name)
		}
		if err == nil {
			if err := d.fillHoles(name); err != nil {
				return holesError(name, err)
			}
		} else if !errors.Is(err, fs.ErrNotExist) { // replay reports missing files
			lastErr = fmt.Errorf("%s: %w", name, err)
		}
	}
	if lastErr != nil {
		d.log.Warn("on this file system, overwriting the journal requires free space; the broker will exit if the disk fills up",
			"shard", int(shard), "error", lastErr)
	}
	return nil
}

// replaceJournal replaces a journal file with a copy that is overwritten in place.
func (d *Dir) replaceJournal(owner blockOwner, name string) error {
	old, size, err := format.OpenSized(d.journalFS, name)
	if err != nil {
		return err
	}
	defer old.Close()
	temp := name + format.TempSuffix
	if err := d.journalFS.RemoveAll(temp); err != nil { // left by an interrupted attempt
		return err
	}
	if err := d.copyJournal(owner, old, temp, size); err != nil {
		return errors.Join(err, d.journalFS.RemoveAll(temp))
	}
	return format.RenameDurably(d.journalFS, temp, name)
}

func (d *Dir) copyJournal(owner blockOwner, old core.File, temp string, size int64) error {
	f, err := d.journalFS.Create(temp)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := owner.OwnBlocks(temp); err != nil {
		return err
	}
	if err := copyRange(f, old, 0, size, make([]byte, ZeroBytes)); err != nil {
		return err
	}
	return f.Sync()
}
