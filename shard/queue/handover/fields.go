package handover

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// addendMax bounds offsets and waits, so that adding two of them can't overflow.
const addendMax = math.MaxInt64 / 2

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func appendGroup(b []byte, group string) []byte {
	return append(appendNumbers(b, int64(len(group))), group...)
}

func bit(set bool) int64 {
	if set {
		return 1
	}
	return 0
}

// reader decodes fields. After an invalid one, it returns only zeros.
type reader struct{ core.Decoder }

func (r *reader) number(limit uint64) uint64 {
	v, n := binary.Uvarint(r.Rest)
	if !r.Require(n > 0 && v <= limit) {
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

func (r *reader) flag() bool  { return r.number(1) == 1 }
func (r *reader) count() int  { return int(r.number(math.MaxUint32)) }
func (r *reader) wait() int64 { return int64(r.number(addendMax)) }

// length reads the length of a list whose items have at least one byte.
func (r *reader) length(limit uint64) int {
	if n := r.number(limit); r.Require(n <= uint64(len(r.Rest))) {
		return int(n)
	}
	return 0
}

func (r *reader) offsets() window.Range {
	base := int64(r.number(addendMax))
	return window.Range{Base: base, Next: base + int64(r.number(addendMax))}
}

func (r *reader) group() string {
	name := string(r.Take(r.length(math.MaxUint16)))
	r.Require(core.GroupNameProblem(name) == "")
	return name
}
