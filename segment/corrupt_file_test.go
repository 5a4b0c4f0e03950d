package segment

import (
	"bytes"
	"encoding/binary"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// corruption is something that happened to the bytes of one file of a data folder.
type corruption struct {
	file   uint16 // which of the files, in the order of their names
	action uint8
	at     uint32
	bytes  []byte
}

const (
	corruptReplace  = iota // the file is these bytes
	corruptWrite           // these bytes stand at a position
	corruptInsert          // what stood there comes after them
	corruptTruncate        // the file ends at the position
	corruptMove            // what stands at the position is what stands at another one
	corruptFlip            // one bit
	corruptZero            // a run of zeros, as a device gives for what it lost
	corruptSwap            // the file is another file of the folder
	corruptRemove
	corruptSealed // these bytes stand at the position, and every checksum around them is made good
	corruptionActions
)

// filesBelow are the paths of all files, in order.
func filesBelow(fs core.FS, dir string) (all []string) {
	entries, err := fs.List(dir)
	if err != nil {
		return nil
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			all = append(all, filesBelow(fs, name)...)
		} else {
			all = append(all, name)
		}
	}
	return all
}

// apply does it to a folder, and returns the file's name and its bytes before and after.
func (h *corruption) apply(t rigT, fs *mem.FS, files []string) (name string, before, after []byte) {
	t.Helper()
	name = files[int(h.file)%len(files)]
	r := &rig{t: t, fs: fs}
	before = r.readAll(name)
	at := 0
	if len(before) > 0 {
		at = int(h.at) % len(before)
	}
	b := bytes.Clone(before)
	switch h.action % corruptionActions {
	case corruptReplace:
		b = h.bytes
	case corruptWrite:
		b = append(b[:at:at], h.bytes...)
		if len(b) < len(before) {
			b = append(b, before[len(b):]...)
		}
	case corruptInsert:
		b = append(append(b[:at:at], h.bytes...), before[at:]...)
	case corruptTruncate:
		b = b[:at]
	case corruptMove:
		if len(h.bytes) >= 4 && len(before) > 0 {
			from := int(binary.BigEndian.Uint32(h.bytes)) % len(before)
			copy(b[at:], before[from:min(len(before), from+(1+len(h.bytes))<<10)])
		}
	case corruptFlip:
		if len(b) > 0 {
			b[at] ^= 1 << (len(h.bytes) % 8)
		}
	case corruptZero:
		clear(b[at:min(len(b), at+1+len(h.bytes)<<6)])
	case corruptSwap:
		b = r.readAll(files[int(h.at)%len(files)])
	case corruptRemove:
		if err := fs.Remove(name); err != nil {
			t.Fatal(err)
		}
		return name, before, nil
	case corruptSealed:
		copy(b[at:], h.bytes)
		reseal(b, before)
	}
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(0); err != nil {
		t.Fatal(err)
	}
	if len(b) > 0 {
		if _, err := f.WriteAt(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	return name, before, b
}

// reseal makes the checksums good of every structure whose place in the file is told
// by the bytes before they were corrupted. What is checked by nothing but a checksum then
// reaches the code behind it.
func reseal(b, before []byte) {
	header, err := format.ParseFileHeader(before)
	if err != nil || len(b) < format.FileHeaderBytes {
		return
	}
	binary.BigEndian.PutUint32(b[format.FileHeaderBytes-4:],
		proto.CRC(b[:format.FileHeaderBytes-4]))
	end := len(b) - 4
	switch header.Kind {
	case format.FileSegment:
		resealFrames(b[format.FileHeaderBytes:], before[format.FileHeaderBytes:])
	case format.FileJournal:
		for at := format.FileHeaderBytes; at < len(before); {
			g, body, err := format.ParseGroup(before[at:])
			if err != nil {
				at += core.DiskAlignment
				continue
			}
			in := b[at+format.GroupHeaderBytes:][:len(body)]
			resealFrames(in, body)
			binary.BigEndian.PutUint32(b[at+36:], proto.CRC(in))
			binary.BigEndian.PutUint32(b[at+60:], proto.CRC(b[at:at+60]))
			at = int(format.AlignUp(int64(at + format.GroupHeaderBytes + int(g.Bytes))))
		}
	case format.FileMeta:
		binary.BigEndian.PutUint32(b[end:], proto.CRC(b[format.FileHeaderBytes:end]))
	default:
		binary.BigEndian.PutUint32(b[end:], proto.CRC(b[:end]))
	}
}

// resealFrames does so for frames that stand one after the other, with padding.
func resealFrames(b, before []byte) {
	for at := 0; at+format.FrameHeaderBytes <= len(before); {
		_, payload, err := format.ParseFrame(before[at:])
		if err != nil {
			at = int(format.AlignUp(int64(at + 1)))
			continue
		}
		in := b[at:]
		// The length is what it was when nothing was written over it.
		if n := uint64(binary.BigEndian.Uint32(in[52:])); format.FrameHeaderBytes+n <= uint64(len(in)) {
			binary.BigEndian.PutUint32(in[12:],
				proto.CRC(in[format.FrameHeaderBytes:format.FrameHeaderBytes+n]))
		}
		binary.BigEndian.PutUint32(in[8:], format.FrameHeaderCRC(in))
		at += format.FrameHeaderBytes + len(payload)
	}
}
