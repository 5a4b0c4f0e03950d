package port

import "github.com/pulsemq/pulsemq/proto"

// Pieces assembles a value that is too large for one request. It holds one value at a time, which its checksum
// identifies. Pieces may be repeated.
type Pieces struct {
	bytes    []byte
	checksum uint32
}

// Len returns the size of the incomplete value.
func (p *Pieces) Len() int { return len(p.bytes) }

// Add adds the piece that begins at start in a value of the given size, and returns the value once it is complete.
// It calls reserve before it takes more memory.
func (p *Pieces) Add(piece []byte, start, size, sizeMax, checksum uint32, reserve func(int) *proto.Error) ([]byte, *proto.Error) {
	if size > sizeMax || int(start)+len(piece) > int(size) {
		return nil, proto.CodeInvalidRequest.Errorf("the piece must lie within the value's %d bytes, which must be at most %d",
			size, sizeMax)
	}
	if len(piece) < int(size) {
		if start == 0 && checksum != p.checksum {
			*p = Pieces{checksum: checksum}
		}
		known := len(p.bytes) - int(start)
		if checksum != p.checksum || known < 0 {
			return nil, proto.CodeStaleEpoch.Errorf("the earlier pieces are missing: start again with the first")
		}
		piece = piece[min(known, len(piece)):]
		if err := reserve(len(piece)); err != nil {
			return nil, err
		}
		if p.bytes = append(p.bytes, piece...); len(p.bytes) < int(size) {
			return nil, nil
		}
		piece, *p = p.bytes, Pieces{}
	}
	if proto.CRC(piece) != checksum {
		return nil, proto.CodeInvalidRequest.Errorf("the value does not match its checksum: send it again")
	}
	return piece, nil
}
