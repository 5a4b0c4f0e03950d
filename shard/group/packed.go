package group

import (
	"encoding/binary"
	"math"
)

// packed is the metadata or assignment of a member of a wide classic group. Those consist mostly of topic
// names and small numbers, even in the parts whose layout only the client knows. It is empty, or:
//
//	unpacked length uvarint | tokens to the end
//
// A token starts with a uvarint, whose low two bits are its kind and whose other bits are its value.
// A packed value is never modified.
type packed []byte

const (
	tokenBytes  = iota // that many bytes follow
	tokenNumber        // an i32
	tokenName          // the name at that index of the table, after its length as an i16
	tokenNames         // consecutive names from that index; their number follows as a uvarint

	// packedNamesMax limits the table of a classic group. Further names are stored as bytes.
	packedNamesMax = 1 << 16
)

// token is a decoded token. A single name also has the kind tokenNames.
type token struct {
	kind   int
	bytes  []byte
	number uint32
	names  span
}

// token reads a token for a table of the given length.
func (r *recordReader) token(names int) token {
	head := r.int()
	kind, value, count := int(head&3), int(head>>2), 1
	switch kind {
	case tokenBytes:
		return token{kind: kind, bytes: r.bytes(uint64(value))}
	case tokenNumber:
		return token{kind: kind, number: uint32(value)}
	case tokenNames:
		count = int(r.int())
	}
	r.bad = r.bad || count == 0 || value+count > names
	return token{kind: tokenNames, names: span{value, value + count}}
}

// valid reports whether p can be unpacked with a table of the given length.
func (p packed) valid(names int) bool {
	r := recordReader{b: p}
	for r.index(math.MaxInt32); len(r.b) > 0 && !r.bad; {
		r.token(names)
	}
	return len(p) == 0 || !r.bad
}

func (p packed) tokens(yield func(token) bool) {
	r := recordReader{b: p}
	for r.int(); len(r.b) > 0; {
		if !yield(r.token(math.MaxInt)) {
			return
		}
	}
}

func (p packed) unpackedLen() int {
	length, _ := binary.Uvarint(p)
	return int(length)
}

// packer writes tokens, and merges consecutive names.
type packer struct {
	b     packed
	names span // not written yet
}

func newPacker(length int) packer {
	if length == 0 {
		return packer{}
	}
	return packer{b: binary.AppendUvarint(nil, uint64(length))}
}

func (w *packer) head(kind, value int) { w.b = binary.AppendUvarint(w.b, uint64(value<<2|kind)) }

func (w *packer) add(t token) {
	switch {
	case t.kind == tokenNames && t.names.base == w.names.next:
		w.names.next = t.names.next
	case t.kind == tokenNames:
		w.flush()
		w.names = t.names
	case t.kind == tokenNumber:
		w.flush()
		w.head(tokenNumber, int(t.number))
	case len(t.bytes) > 0:
		w.flush()
		w.head(tokenBytes, len(t.bytes))
		w.b = append(w.b, t.bytes...)
	}
}

// flush writes the pending names, and returns everything written so far.
func (w *packer) flush() packed {
	if count := w.names.next - w.names.base; count == 1 {
		w.head(tokenName, w.names.base)
	} else if count > 1 {
		w.head(tokenNames, w.names.base)
		w.b = binary.AppendUvarint(w.b, uint64(count))
	}
	w.names = span{}
	return w.b
}

// scan adds bytes of an unknown layout.
func (w *packer) scan(t *nameTable, b []byte) {
	from, name := 0, -1
	for i := 0; i+4 <= len(b); i++ {
		if b[i] != 0 {
			continue
		}
		found, next := token{kind: tokenNumber, number: binary.BigEndian.Uint32(b[i:])}, i+4
		if found.number >= 1<<12 { // its token would have more than two bytes
			if next = i + 2 + int(b[i+1]); next > len(b) {
				continue
			}
			if name = findName(t, b[i+2:next], name+1); name < 0 {
				continue
			}
			found = token{kind: tokenNames, names: span{name, name + 1}}
		}
		w.add(token{bytes: b[from:i]})
		w.add(found)
		from, i = next, next-1
	}
	w.add(token{bytes: b[from:]})
}

// pack packs any bytes without loss.
func (t *nameTable) pack(b []byte) packed {
	w := newPacker(len(b))
	w.scan(t, b)
	return w.flush()
}

// subscriptionHeaderBytes is the version and the number of topics at the start of a consumer's metadata.
const subscriptionHeaderBytes = 2 + 4

// packSubscription packs a consumer's metadata, and adds its topics to the table. It puts them in the
// table's order, because they are a set, and some clients list them in random order.
func (t *nameTable) packSubscription(b []byte) packed {
	names, rest := cutTopics(b)
	if len(names) == 0 || len(t.list)+len(names) > packedNamesMax {
		return t.pack(b)
	}
	w := newPacker(len(b))
	w.add(token{bytes: b[:subscriptionHeaderBytes]})
	for _, i := range internNames(t, names) {
		w.add(token{kind: tokenNames, names: span{i, i + 1}})
	}
	w.scan(t, rest)
	return w.flush()
}

// cutTopics returns the topics in a consumer's metadata and the bytes after them, or nil if it is malformed.
func cutTopics(b []byte) (names [][]byte, rest []byte) {
	if len(b) < subscriptionHeaderBytes {
		return nil, nil
	}
	count, rest := int(binary.BigEndian.Uint32(b[2:])), b[subscriptionHeaderBytes:]
	if count > min(packedNamesMax, len(rest)/2) {
		return nil, nil
	}
	names = make([][]byte, count)
	for i := range names {
		if len(rest) < 2 || rest[0] != 0 || len(rest) < 2+int(rest[1]) {
			return nil, nil
		}
		names[i], rest = rest[2:2+int(rest[1])], rest[2+int(rest[1]):]
	}
	return names, rest
}

// addTopics adds the topics that packSubscription found, and reports whether it found any.
func (p packed) addTopics(used nameUsage) bool {
	left := -1
	for t := range p.tokens {
		switch {
		case left < 0 && len(t.bytes) == subscriptionHeaderBytes:
			left = int(binary.BigEndian.Uint32(t.bytes[2:]))
		case left > 0 && t.kind == tokenNames:
			used.add(t.names)
			left = max(0, left-(t.names.next-t.names.base))
		default:
			return left == 0
		}
	}
	return left == 0
}

func (p packed) renumber(moved renumbering) packed {
	w := newPacker(p.unpackedLen())
	for t := range p.tokens {
		if t.kind == tokenNames {
			t.names = moved.of(t.names)
		}
		w.add(t)
	}
	return w.flush()
}

// unpacker is a packed value with its table. It implements mail.LazyBytes.
type unpacker struct {
	packed packed
	names  []string
}

// Len returns the unpacked length.
func (u unpacker) Len() int { return u.packed.unpackedLen() }

// AppendTo appends the unpacked bytes.
func (u unpacker) AppendTo(b []byte) []byte {
	for t := range u.packed.tokens {
		if b = append(b, t.bytes...); t.kind == tokenNumber {
			b = binary.BigEndian.AppendUint32(b, t.number)
		}
		for _, name := range u.names[t.names.base:t.names.next] {
			b = append(append(b, 0, byte(len(name))), name...)
		}
	}
	return b
}

func (u unpacker) bytes() []byte { return u.AppendTo(make([]byte, 0, u.Len())) }
