package posix

import "github.com/pulsemq/pulsemq/core"

// Table assigns FileIDs to open files. Only the shard's thread modifies it. Workers may look up the
// files of their submitted operations, so it is never reallocated.
type Table struct {
	files []*File // FileID-1 -> file
	free  []core.FileID
	used  int
}

// NewTable makes a table for at most filesMax open files.
func NewTable(filesMax int) *Table {
	core.Assert(filesMax > 0, "a disk can open at least one file")
	return &Table{files: make([]*File, filesMax)}
}

// Reserve returns an ID for a file that is about to be opened, or 0 if the table is full. It is
// called before the open, because a rejected open must also stop the operations chained after it.
func (t *Table) Reserve() core.FileID {
	if len(t.free) > 0 {
		id := t.free[len(t.free)-1]
		t.free = t.free[:len(t.free)-1]
		return id
	}
	if t.used < len(t.files) {
		t.used++
		return core.FileID(t.used)
	}
	return 0
}

// Update records the result of a finished or canceled operation. file is the file that it opened.
func (t *Table) Update(op *core.DiskOp, file *File) {
	switch {
	case OpensFile(op.Kind) && op.Err == nil:
		t.files[op.File-1] = file
	case OpensFile(op.Kind) && op.File != 0:
		t.remove(op.File)
		op.File = 0
	case op.Kind == core.DiskClose && op.Err != core.ErrDiskCanceled:
		t.remove(op.File) // also after an error: the descriptor is gone
	}
}

// Get returns the open file with the given ID.
func (t *Table) Get(id core.FileID) *File {
	core.Assert(id > 0 && int(id) <= len(t.files), "a file ID must come from an open operation")
	file := t.files[id-1]
	core.Assert(file != nil, "a file must not be used after it is closed")
	return file
}

// remove frees the id of a closed file, or of one that was not opened after all.
func (t *Table) remove(id core.FileID) {
	t.files[id-1] = nil
	t.free = append(t.free, id)
}

// Close closes the files that are still open.
func (t *Table) Close() {
	for i, file := range t.files[:t.used] {
		if file != nil {
			_ = file.close()
			t.files[i] = nil
		}
	}
}
