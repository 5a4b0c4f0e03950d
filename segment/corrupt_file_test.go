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

// corruption describes a change to the bytes of one file in a data directory.
type corruption struct {
	file   uint16 // index into the files, sorted by name
	action uint8
	at     uint32
	bytes  []byte
}

const (
	corruptReplace  = iota // replace the file with these bytes
	corruptWrite           // overwrite at the position
	corruptInsert          // insert at the position
	corruptTruncate        // truncate at the position
	corruptMove            // copy bytes from one position to another
	corruptFlip            // one bit
	corruptZero            // a run of zeros, as a device returns for lost data
	corruptSwap            // replace the file with another in the directory
	corruptRemove
	corruptSealed // overwrite, then recompute the enclosing checksums
	corruptionActions
)

// filesBelow returns the paths of all files, sorted.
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

// apply corrupts a file in the directory and returns its name and its contents before and after.
func (h *corruption) apply(t fixtureT, fs *mem.FS, files []string) (name string, before, after []byte) {
	t.Helper()
	name = files[int(h.file)%len(files)]
	r := &fixture{t: t, fs: fs}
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

// reseal recomputes the checksum of every structure, locating each one from the original bytes.
// This lets corrupt data get past checksum verification and reach the decoders.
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

// resealFrames recomputes the checksums of a sequence of padded frames.
func resealFrames(b, before []byte) {
	for at := 0; at+format.FrameHeaderBytes <= len(before); {
		_, payload, err := format.ParseFrame(before[at:])
		if err != nil {
			at = int(format.AlignUp(int64(at + 1)))
			continue
		}
		in := b[at:]
		// The length is unchanged unless the corruption overwrote it.
		if n := uint64(binary.BigEndian.Uint32(in[52:])); format.FrameHeaderBytes+n <= uint64(len(in)) {
			binary.BigEndian.PutUint32(in[12:],
				proto.CRC(in[format.FrameHeaderBytes:format.FrameHeaderBytes+n]))
		}
		binary.BigEndian.PutUint32(in[8:], format.FrameHeaderCRC(in))
		at += format.FrameHeaderBytes + len(payload)
	}
}
