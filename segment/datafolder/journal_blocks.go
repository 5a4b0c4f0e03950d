package datafolder

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The journal writes over blocks that it has, so that it goes on while the disk is
// full: checkpoints, log starts and cursors always find room. Where a file system
// moves what is written over, because a copy shares the blocks or because it always
// does, that takes space, and a write that finds none ends the process.

// blockOwner is a file system that can give a file blocks of its own.
type blockOwner interface {
	// OwnBlocks wraps core.ErrDiskMoves where the file cannot have them.
	OwnBlocks(path string) error
}

// stayJournal has a new, empty journal file written where it is. What keeps it from that
// is told when the shard opens it.
func (d *Folder) stayJournal(name string) {
	if owner, ok := d.fs.(blockOwner); ok {
		_ = owner.OwnBlocks(name)
	}
}

// OwnJournal gives the journal files of a shard blocks of their own before anything is
// written to them. What cannot be done is told, and the journal goes on as it is.
func (d *Folder) OwnJournal(shard core.ShardID) {
	owner, ok := d.fs.(blockOwner)
	if !ok {
		return
	}
	d.mu.Lock()
	listed := d.journals[shard]
	d.mu.Unlock()
	var refused error
	for _, l := range listed {
		name := format.JournalPath(d.layout, shard, l.Number)
		err := owner.OwnBlocks(name)
		if errors.Is(err, core.ErrDiskMoves) {
			err = d.replaceJournal(owner, name)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the replay says what is missing
			refused = fmt.Errorf("%s: %w", name, err)
		}
	}
	if refused != nil {
		d.log.Warn("this file system needs free space to overwrite the journal; the broker will exit if the disk fills up",
			"shard", int(shard), "error", refused)
	}
}

// replaceJournal copies a journal file to one that stays where it is.
func (d *Folder) replaceJournal(owner blockOwner, name string) error {
	old, err := d.fs.OpenRead(name)
	if err != nil {
		return err
	}
	defer old.Close()
	size, err := old.Size()
	if err != nil {
		return err
	}
	fresh := name + format.NewSuffix
	if err := d.fs.RemoveAll(fresh); err != nil { // of an interrupted try
		return err
	}
	if err := d.copyJournal(owner, old, fresh, size); err != nil {
		return errors.Join(err, d.fs.RemoveAll(fresh))
	}
	if err := d.fs.Rename(fresh, name); err != nil {
		return err
	}
	return d.fs.SyncDir(path.Dir(name))
}

func (d *Folder) copyJournal(owner blockOwner, old core.File, fresh string, size int64) error {
	f, err := d.fs.Create(fresh)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := owner.OwnBlocks(fresh); err != nil {
		return err
	}
	b := core.HeapSlabs{}.Get(ZeroBytes).Bytes
	for at := int64(0); at < size; at += int64(len(b)) {
		part := b[:min(int64(len(b)), size-at)]
		if _, err := old.ReadAt(part, at); err != nil {
			return err
		}
		if _, err := f.WriteAt(part, at); err != nil {
			return err
		}
	}
	return f.Sync()
}
