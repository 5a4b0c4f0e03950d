package object

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	version = 1

	objectMagic uint32 = 0x504d514f // "PMQO"
	pageMagic   uint32 = 0x504d5150 // "PMQP"

	identityBytes = 4 + 1 + 8 + 20
	crcBytes      = 4
)

var (
	// ErrCorrupt reports an object, page or manifest that is truncated, malformed or fails its checksum.
	ErrCorrupt = errors.New("corrupt data in tiered storage")
	// ErrForeign reports an intact object or page that belongs under another key.
	ErrForeign = errors.New("the object belongs to another partition or key")
	// ErrOtherTopic is a kind of ErrForeign. A cluster and its clone assign the same partition IDs to the
	// topics that they create.
	ErrOtherTopic = fmt.Errorf("%w: a clone of the cluster has uploaded it for another topic", ErrForeign)
	// ErrVersion reports data that a newer release has written.
	ErrVersion = errors.New("the data in tiered storage has an unknown version")
)

var be = binary.BigEndian

// decoder reads the fields of headers, pages and manifests.
type decoder struct{ core.Decoder }

func (d *decoder) i64() int64          { return int64(d.U64()) }
func (d *decoder) offset() core.Offset { return core.Offset(d.U64()) }
func (d *decoder) text() string        { return string(d.Take(int(d.U8()))) }

func (d *decoder) name() Name {
	return Name{Next: d.offset(), Epoch: core.Term(d.U32()), Nonce: d.U64()}
}

func appendInt[T ~int64 | ~uint64](b []byte, n T) []byte { return be.AppendUint64(b, uint64(n)) }

func appendText(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

func appendName(b []byte, n Name) []byte {
	return appendInt(be.AppendUint32(appendInt(b, n.Next), uint32(n.Epoch)), n.Nonce)
}

func appendIdentity(b []byte, magic uint32, id core.PartitionID, n Name) []byte {
	return appendName(appendInt(append(be.AppendUint32(b, magic), version), id), n)
}

// unseal verifies the checksum at the end of b and the identity at its start. It returns a decoder
// for the bytes between them.
func unseal(b []byte, magic uint32, id core.PartitionID, want Name) (decoder, error) {
	end := len(b) - crcBytes
	if end < identityBytes || be.Uint32(b[end:]) != proto.CRC(b[:end]) {
		return decoder{}, fmt.Errorf("%w: the checksum is missing or wrong", ErrCorrupt)
	}
	d := decoder{core.Decoder{Rest: b[:end]}}
	gotMagic, gotVersion, gotID, got := d.U32(), d.U8(), core.PartitionID(d.U64()), d.name()
	if gotVersion != version {
		return d, fmt.Errorf("%w: %d", ErrVersion, gotVersion)
	}
	if gotMagic != magic || gotID != id || got != want {
		return d, fmt.Errorf("%w: it is %v of partition ID %d", ErrForeign, got, gotID)
	}
	return d, nil
}
