package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// journalDiskShare limits the journals to 1/journalDiskShare of the disk space that is free or already theirs.
	journalDiskShare = 4

	// copyFileBytesMin is the smallest file that takes groups of the largest size. A copied frame may be that large.
	copyFileBytesMin = 2*core.JournalGroupBytesMax + format.FileHeaderBytes
)

// journalSpace describes the disk of the journals.
type journalSpace struct {
	used  int64 // by the current journals
	free  int64
	spare int64 // how much of the free space can be used before the broker rejects writes
}

// budget returns the total size to which the journals may grow. They can always keep the space that they have.
func (s journalSpace) budget() int64 {
	return min(max(s.used, (s.used+s.free)/journalDiskShare), s.used+s.spare/2)
}

// freeSpace returns the space on the disk of d's journal directory, without counting the journals in it.
func (d *Dir) freeSpace(o *Options) (journalSpace, error) {
	total, free, err := d.journalFS.Space()
	reserve := min(o.FreeBytesMin, total/20) // as in the store
	if d.journalDir.Path != "" {
		reserve = 0
	}
	return journalSpace{free: free, spare: max(0, free-reserve)}, err
}

// journalSpace measures d's journals and their disk. A file that hasn't been zeroed yet is smaller than listed.
func (d *Dir) journalSpace(o *Options) (journalSpace, error) {
	space, err := d.freeSpace(o)
	if err != nil {
		return space, err
	}
	for shard := range d.journals {
		entries, err := d.journalFS.List(format.ShardDir(d.layout, core.ShardID(shard)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // replay reports missing files
			return space, err
		}
		for _, e := range entries {
			space.used += e.Size
		}
	}
	return space, nil
}

// planJournals lists the files of each shard's journal in a new layout. needed has the bytes that will be copied to
// each. If the configured size doesn't fit the disk, the files get smaller, and their number stays the same.
func (d *Dir) planJournals(o *Options, needed []int64) ([][]format.JournalFile, error) {
	fileBytes := make([]int64, o.Shards)
	for shard := range fileBytes {
		fileBytes[shard] = o.JournalFileBytes
	}
	// A journal that moves may get a drive of its own, so checkJournalSpace lets it fill that.
	if d.journalDir.Path == o.JournalDir {
		if err := d.fitToDisk(o, needed, fileBytes); err != nil {
			return nil, err
		}
	}
	journals := make([][]format.JournalFile, o.Shards)
	for shard, bytes := range fileBytes {
		// Allow twice the needed size. Up to half can be wasted on padding and on leftover space
		// that is too small for a group's last frame.
		for n := range max(o.journalFiles(), 2*needed[shard]/bytes+journalFilesMin) {
			journals[shard] = append(journals[shard], format.JournalFile{Number: uint32(n + 1), Bytes: bytes})
		}
	}
	return journals, nil
}

// fitToDisk lowers each shard's file size until the journals fit their budget. Each journal gets room for its copied
// data, and an equal share of the rest.
func (d *Dir) fitToDisk(o *Options, needed, fileBytes []int64) error {
	space, err := d.journalSpace(o)
	if err != nil || int64(o.Shards)*o.journalFiles()*o.JournalFileBytes <= space.budget() {
		return err
	}
	rest := space.budget()
	for _, bytes := range needed {
		rest -= bytes
	}
	smallest := max(JournalFileBytesMin, min(d.largestFile(), copyFileBytesMin))
	total := int64(0)
	for shard := range fileBytes {
		share := (needed[shard] + max(rest, 0)/int64(o.Shards)) / o.journalFiles() &^ (core.DiskAlignment - 1)
		fileBytes[shard] = min(max(share, smallest), o.JournalFileBytes)
		total += fileBytes[shard] * o.journalFiles()
	}
	if len(d.journals) > 0 && total > space.used+space.spare {
		return fmt.Errorf("%w: the journals need %d more bytes, but only %d are available; free up space, or start with broker.shards=%d as before (nothing was changed)",
			core.ErrDiskFull, total-space.used, space.spare, d.shards)
	}
	d.warnOfSmallJournals(o, total, space)
	return nil
}

func (d *Dir) warnOfSmallJournals(o *Options, total int64, space journalSpace) {
	if bytes := total / int64(o.Shards); bytes < o.journalFiles()*o.JournalFileBytes {
		d.log.Warn("the disk is too small for storage.journal-size; using a smaller journal for each shard",
			"asked", o.JournalBytes, "bytes", bytes, "shards", o.Shards, "free", space.free)
	}
}

// largestFile returns the size of the largest journal file, or 0 in a new directory.
func (d *Dir) largestFile() (bytes int64) {
	for _, list := range d.journals {
		for _, f := range list {
			bytes = max(bytes, f.Bytes)
		}
	}
	return bytes
}

// journalFiles returns the configured number of files per shard.
func (o *Options) journalFiles() int64 { return o.JournalBytes / o.JournalFileBytes }
