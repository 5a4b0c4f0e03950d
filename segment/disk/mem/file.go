package mem

import (
	"bytes"
	"maps"
	"slices"
)

const (
	pageBytes = 4096
	// versionsMax bounds the unsynced versions remembered of one page. A crash
	// chooses among them; the oldest are the first to be forgotten.
	versionsMax = 8
)

// page is the content of 4 KiB of a file. It is never changed once it is in a
// file, so that versions and clones share it. Nil is zeros.
type page []byte

var zeroPage [pageBytes]byte

// fileData is a file's content, now and after a power cut.
//
// Invariants: durable and pages hold the same page for every number that is not in unsynced; the
// last version in unsynced is the one in pages; dropped is a subset of unsynced. Every key in pages
// uses disk space, even if its page is nil.
type fileData struct {
	size  int64
	pages pageMap[byte]

	// The first write to a block changes the file's metadata, even if the block was preallocated.
	// These are the end of the blocks that were written, now and at the last sync.
	writtenEnd, syncedEnd int64

	sizeDurable  int64
	durable      pageMap[byte]
	unsynced     pageMap[page] // nil stands for onlyZeros
	sizeUnsynced []int64       // sizes since the last sync, oldest first

	// The dropped set holds the unsynced pages that a failed sync gave up on, so that the next sync
	// skips them. This mimics the kernel, which marks such pages clean and still serves them to
	// readers. A program that retries the sync and trusts the result loses those pages in a crash.
	dropped map[int64]bool
}

func newFileData() *fileData {
	return &fileData{dropped: map[int64]bool{}}
}

// setPage gives a page a new unsynced version.
func (f *fileData) setPage(number int64, content page) {
	f.pages.set(number, content)
	f.addVersion(number, content)
}

// onlyZeros is the shared version list of newly allocated pages, which most unsynced pages are. It
// has no spare capacity, so appending to it makes a copy.
var onlyZeros = []page{nil}

// versions returns a page's unsynced versions, oldest first.
func (f *fileData) versions(number int64) []page {
	if !f.unsynced.has(number) {
		return nil
	}
	if versions := f.unsynced.get(number); versions != nil {
		return versions
	}
	return onlyZeros
}

func (f *fileData) addVersion(number int64, content page) {
	versions := f.versions(number)
	if versions != nil || content != nil {
		versions = append(versions, content)
	}
	if len(versions) > versionsMax {
		versions = slices.Delete(versions, 0, 1)
	}
	f.unsynced.set(number, versions)
	if len(f.dropped) > 0 {
		delete(f.dropped, number) // dirty again
	}
}

func (f *fileData) setSize(size int64) {
	if size == f.size {
		return
	}
	f.size = size
	f.sizeUnsynced = append(f.sizeUnsynced, size)
	if len(f.sizeUnsynced) > versionsMax {
		f.sizeUnsynced = slices.Delete(f.sizeUnsynced, 0, 1)
	}
}

// readAt copies the available data at offset and returns the number of bytes copied.
func (f *fileData) readAt(p []byte, offset int64) int {
	if offset >= f.size {
		return 0
	}
	p = p[:min(int64(len(p)), f.size-offset)]
	for done := 0; done < len(p); {
		at := offset + int64(done)
		inPage := int(at % pageBytes)
		part := p[done:min(len(p), done+pageBytes-inPage)]
		if content := f.pages.get(at / pageBytes); content == nil {
			clear(part)
		} else {
			copy(part, content[inPage:])
		}
		done += len(part)
	}
	return len(p)
}

// pagesNew returns how many additional pages a write or an allocation of the range would use.
func (f *fileData) pagesNew(offset, length int64) int64 {
	var count int64
	for number := offset / pageBytes; number*pageBytes < offset+length; number++ {
		if !f.pages.has(number) {
			count++
		}
	}
	return count
}

func (f *fileData) writeAt(p []byte, offset int64) {
	for done := 0; done < len(p); {
		at := offset + int64(done)
		inPage := int(at % pageBytes)
		part := p[done:min(len(p), done+pageBytes-inPage)]
		var content page
		switch {
		case len(part) < pageBytes:
			content = make(page, pageBytes)
			copy(content, f.pages.get(at/pageBytes))
			copy(content[inPage:], part)
		case !bytes.Equal(part, zeroPage[:]): // journals are written with zeros first
			content = slices.Clone(part)
		}
		f.setPage(at/pageBytes, content)
		done += len(part)
	}
	f.writtenEnd = max(f.writtenEnd, offset+int64(len(p)))
	f.setSize(max(f.size, offset+int64(len(p))))
}

// allocate makes the range read as zeros.
func (f *fileData) allocate(offset, length int64) {
	end := offset + length
	for number := offset / pageBytes; number*pageBytes < end; number++ {
		from, to := max(offset-number*pageBytes, 0), min(end-number*pageBytes, pageBytes)
		old := f.pages.get(number)
		if old == nil || (from == 0 && to == pageBytes) {
			if !f.pages.has(number) || old != nil {
				f.setPage(number, nil)
			}
			continue
		}
		content := slices.Clone(old)
		clear(content[from:to])
		f.setPage(number, content)
	}
	f.setSize(max(f.size, end))
}

// truncate cuts or grows the file and returns how many pages became free.
func (f *fileData) truncate(size int64) int64 {
	var freed int64
	if size < f.size {
		for number := range f.pages.numbers() {
			if number*pageBytes >= size {
				f.pages.remove(number)
				f.addVersion(number, nil)
				freed++
			}
		}
		if rest := size % pageBytes; rest != 0 {
			if old := f.pages.get(size / pageBytes); old != nil {
				content := slices.Clone(old)
				clear(content[rest:])
				f.setPage(size/pageBytes, content)
			}
		}
	}
	f.writtenEnd = min(f.writtenEnd, size)
	f.setSize(size)
	return freed
}

// sync makes the file's content durable, except for the pages that a failed sync dropped.
func (f *fileData) sync() {
	for number := range f.unsynced.numbers() {
		if f.dropped[number] {
			continue
		}
		if len(f.dropped) > 0 { // otherwise the whole map is replaced below
			f.unsynced.remove(number)
		}
		if f.pages.has(number) {
			f.durable.set(number, f.pages.get(number))
		} else {
			f.durable.remove(number)
		}
	}
	if len(f.dropped) == 0 { // a map that once was large is slow to walk
		f.unsynced = pageMap[page]{}
	}
	f.sizeDurable, f.syncedEnd = f.size, f.writtenEnd
	f.sizeUnsynced = nil
}

// syncRange makes the pages of one write durable, and the file long enough to read them.
func (f *fileData) syncRange(from, to int64) {
	for number := from / pageBytes; number*pageBytes < to; number++ {
		f.unsynced.remove(number)
		f.durable.set(number, f.pages.get(number))
	}
	f.sizeDurable = max(f.sizeDurable, to)
	for i, size := range f.sizeUnsynced {
		f.sizeUnsynced[i] = max(size, to)
	}
}

// failSync simulates a sync that fails at the device.
func (f *fileData) failSync() {
	for number := range f.unsynced.numbers() {
		f.dropped[number] = true
	}
}

func (f *fileData) clone() *fileData {
	c := *f
	c.pages, c.durable, c.unsynced = f.pages.clone(), f.durable.clone(), f.unsynced.clone()
	for number, versions := range f.unsynced.values {
		c.unsynced.set(number, slices.Clone(versions))
	}
	c.sizeUnsynced = slices.Clone(f.sizeUnsynced)
	c.dropped = maps.Clone(f.dropped)
	return &c
}
