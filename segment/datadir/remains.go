package datadir

import (
	"io"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// explainRemains handles a directory of an unknown topic in which survey found no segment header. It reports whether
// the directory needs no quarantine. A crash leaves such directories when it interrupts the deletion of a partition.
func (d *Dir) explainRemains(dir string, known func(core.PartitionID) bool) bool {
	id, empty, err := d.inspectRemains(dir)
	if err == nil && empty {
		err = d.fs.RemoveAll(dir)
	}
	if err != nil {
		d.log.Warn("cannot check the directory of a partition that is not in the metadata; will retry at the next startup",
			"directory", dir, "error", err)
		return true
	}
	return empty || id != 0 && known(id)
}

// inspectRemains returns the partition ID in the header of any of a directory's files. If there is none, it reports
// whether all files contain only zeros.
func (d *Dir) inspectRemains(dir string) (_ core.PartitionID, empty bool, _ error) {
	entries, err := d.fs.List(dir)
	if err != nil {
		return 0, false, err
	}
	empty = true
	for _, e := range entries {
		if e.IsDir {
			return 0, false, nil
		}
		id, zeros, err := d.inspectFile(path.Join(dir, e.Name))
		if err != nil || id != 0 {
			return id, false, err
		}
		empty = empty && zeros
	}
	return 0, empty, nil
}

// inspectFile is inspectRemains for one file.
func (d *Dir) inspectFile(name string) (_ core.PartitionID, zeros bool, _ error) {
	f, size, err := format.OpenSized(d.fs, name)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	buffer := make([]byte, min(size, ZeroBytes))
	for at := int64(0); at < size; at += ZeroBytes {
		b := buffer[:min(size-at, ZeroBytes)]
		if _, err := io.ReadFull(io.NewSectionReader(f, at, size-at), b); err != nil {
			return 0, false, err
		}
		if h, err := format.ParseFileHeader(b); err == nil && at == 0 {
			return h.Partition, false, nil
		}
		if !format.AllZero(b) {
			return 0, false, nil
		}
	}
	return 0, true, nil
}
