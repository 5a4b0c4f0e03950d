package replay

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Source rereads log entries from the file positions at which recovery found them. It reuses its
// read buffers (windows) across logs, because the journal interleaves the entries of many
// partitions.
type Source struct {
	Location *Location
	journal  sourceFile
	Segments sourceFile
	file     uint32 // the number of a journal file, and its name
	name     string
	// window is the read buffer that holds the entry from the most recent call. It is nil if that
	// entry's file could not be opened or was not needed.
	window *format.ScanWindow
}

// sourceFile is an open file and the window over it.
type sourceFile struct {
	window format.ScanWindow
	file   core.File
	path   string
}

func (x *Source) Close() {
	x.journal.Close()
	x.Segments.Close()
}

func (y *sourceFile) Close() {
	if y.file != nil {
		y.file.Close()
		y.file, y.path = nil, ""
	}
}

// open makes the file ready to be read. Its content must not change while it is open.
func (y *sourceFile) open(files core.FS, name string) error {
	if name == y.path && y.file != nil {
		return nil
	}
	y.Close()
	file, size, err := format.OpenSized(files, name)
	if err != nil {
		return err
	}
	y.file, y.path = file, name
	y.window.Reset(file, size)
	y.window.Sparse()
	return nil
}

// Frame returns a frame's header and complete bytes, verified. It reads from the given segment file
// or, if segment is "", from where replay found the frame. The bytes are valid until the next call.
func (x *Source) Frame(f *Frame, segment string) (format.FrameHeader, []byte, error) {
	x.window = nil
	if f.Raw != nil {
		h, _, err := format.ParseFrame(f.Raw)
		return h, f.Raw, err
	}
	y, name := &x.journal, f.Quarantined
	if segment != "" {
		y, name = &x.Segments, segment
	} else if name == "" {
		if x.file != f.File || x.name == "" {
			x.file, x.name = f.File, format.JournalPath(x.Location.Layout, x.Location.Shard, f.File)
		}
		name = x.name
	}
	if err := y.open(x.Location.Files, name); err != nil {
		return format.FrameHeader{}, nil, err
	}
	x.window = &y.window
	b, err := y.window.View(f.Position, format.FrameHeaderBytes+int(f.Bytes))
	if err != nil {
		// The entry was readable a moment ago, so the error may be temporary. Close the file, so
		// that the next attempt reopens it.
		y.Close()
		return format.FrameHeader{}, nil, fmt.Errorf("%s at byte %d: %w", name, f.Position, err)
	}
	if f.repaired && len(b) >= format.FrameHeaderBytes {
		if _, err := format.ParseFrameHeader(b); err != nil {
			// Repair it in the window, so that copies of the frame are intact.
			repairHeader(b, 8, format.FrameHeaderCRC)
		}
	}
	h, _, err := format.ParseFrame(b)
	if err != nil {
		return h, nil, fmt.Errorf("%s at byte %d: %w", name, f.Position, err)
	}
	return h, b, nil
}

// Raw returns the frame's bytes as stored in the file, valid or not. It returns an error if the
// file can't be read, or if a frame that replay found intact is now corrupt.
func (x *Source) Raw(f *Frame) ([]byte, error) {
	_, b, err := x.Frame(f, "")
	if err == nil || !f.Bad || x.window == nil {
		return b, err
	}
	return x.window.View(f.Position, format.FrameHeaderBytes+int(f.Bytes))
}
