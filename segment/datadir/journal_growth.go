package datadir

// shouldGrow reports whether the journals are smaller than configured, and the disk has room for larger ones. It warns if
// there is no room.
//
// Journals grow by being copied to a new layout, so that all the files of a shard keep one size. Short of the configured
// size, they must at least double. Otherwise, every small change of the free space would cause a copy.
func (d *Dir) shouldGrow(o *Options) (bool, error) {
	configured, total := o.journalFiles()*o.JournalFileBytes, int64(0)
	for _, list := range d.journals {
		bytes := int64(0)
		for _, f := range list[:min(int64(len(list)), o.journalFiles())] { // the store drops the others
			bytes += f.Bytes
		}
		total += min(bytes, configured)
	}
	wanted := int64(d.shards) * configured
	if total == wanted {
		return false, nil
	}
	space, err := d.journalSpace(o)
	if err != nil || space.budget() >= min(wanted, 2*total) {
		return err == nil, err
	}
	d.warnOfSmallJournals(o, total, space)
	return false, nil
}

// growJournals makes the journals as large as the settings and the disk allow. After an error, d must not be used.
func (d *Dir) growJournals(o *Options) error {
	grow, err := d.shouldGrow(o)
	if !grow {
		return err
	}
	if err := d.changeLayout(o); err != nil {
		return err
	}
	d.log.Info("the journals grew to follow storage.journal-size", "asked", o.JournalBytes, "layout", d.layout)
	return nil
}

// intendedFiles returns the number of files that each journal should have. That is fewer than configured if the journals
// could not grow, or if their files are larger than configured.
func (d *Dir) intendedFiles(o *Options) int {
	files := int(o.journalFiles())
	for _, list := range d.journals {
		files = min(files, len(list))
	}
	return files
}
