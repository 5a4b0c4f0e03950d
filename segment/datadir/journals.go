package datadir

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// AddJournal adds a file to a shard's list of journal files.
func (d *Dir) AddJournal(shard core.ShardID, bytes int64) (format.JournalFile, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	listed := format.JournalFile{Number: 1, Bytes: bytes}
	for _, l := range d.journals[shard] {
		listed.Number = max(listed.Number, l.Number+1)
	}
	name := format.JournalPath(d.layout, shard, listed.Number)
	if err := d.journalFS.RemoveAll(name); err != nil { // unlisted leftover of an interrupted attempt
		return listed, err
	}
	if err := d.createJournal(d.layout, shard, listed, true); err != nil {
		_ = d.journalFS.RemoveAll(name) // on a full disk, the file may have taken the last free space
		return listed, err
	}
	if err := d.journalFS.SyncDir(format.ShardDir(d.layout, shard)); err != nil {
		return listed, err
	}
	d.journals[shard] = append(d.journals[shard], listed)
	return listed, d.saveLayout()
}

// DropJournal takes a free journal file off the list and then removes it: a file that is listed
// must never be missing.
func (d *Dir) DropJournal(shard core.ShardID, number uint32) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.journals[shard] = slices.DeleteFunc(slices.Clone(d.journals[shard]),
		func(l format.JournalFile) bool { return l.Number == number })
	if err := d.saveLayout(); err != nil {
		return err
	}
	return d.journalFS.RemoveAll(format.JournalPath(d.layout, shard, number))
}
