package payload

import "encoding/binary"

// MarkBytes is the size of a mark, and the smallest record value that a run sends.
const MarkBytes = 40

// markMagic begins every record of a run: "PMQB" in ASCII.
const markMagic = 0x504d5142

// Offsets of a mark's fields.
const (
	markRecordsAt  = 4
	markRunAt      = 8
	markProducerAt = 16
	markIndexAt    = 20
	markCounterAt  = 24
	markSentAt     = 32
)

// Run identifies the records of one invocation of pulsebench.
type Run uint64

// Mark identifies a record.
type Mark struct {
	Records  uint32 // records covered by this mark, starting with this one
	Run      Run
	Producer uint32 // from 0
	Index    uint32 // the record's position among those that the mark covers
	Counter  uint64 // counts each producer's marks from 0
	Sent     int64  // scheduled send time, in nanoseconds on the run's clock
}

// Put writes the mark over the first MarkBytes of a value.
func (m *Mark) Put(value []byte) {
	be := binary.BigEndian
	value = value[:MarkBytes:MarkBytes]
	be.PutUint32(value, markMagic)
	be.PutUint32(value[markRecordsAt:], m.Records)
	be.PutUint64(value[markRunAt:], uint64(m.Run))
	be.PutUint32(value[markProducerAt:], m.Producer)
	be.PutUint32(value[markIndexAt:], m.Index)
	be.PutUint64(value[markCounterAt:], m.Counter)
	be.PutUint64(value[markSentAt:], uint64(m.Sent))
}

// ReadMark reads the mark from a record's value, and returns false if there is none.
func ReadMark(value []byte) (Mark, bool) {
	be := binary.BigEndian
	if len(value) < MarkBytes || be.Uint32(value) != markMagic {
		return Mark{}, false
	}
	return Mark{
		Records:  be.Uint32(value[markRecordsAt:]),
		Run:      Run(be.Uint64(value[markRunAt:])),
		Producer: be.Uint32(value[markProducerAt:]),
		Index:    be.Uint32(value[markIndexAt:]),
		Counter:  be.Uint64(value[markCounterAt:]),
		Sent:     int64(be.Uint64(value[markSentAt:])),
	}, true
}

// fillerAlphabet has sixteen letters, so the filler always compresses to about half its size.
const fillerAlphabet = "pulsemqdrainbtgo"

// fill writes pseudorandom letters. They are the same in every run, so results are comparable.
func fill(value []byte, seed uint64) {
	state := seed*0x9e3779b97f4a7c15 + 1
	for i := range value {
		state ^= state << 13
		state ^= state >> 7
		state ^= state << 17
		value[i] = fillerAlphabet[state>>60]
	}
}

// NewValue returns a record value of the given size that starts with space for a mark. Each index
// gives a different filler.
func NewValue(bytes int, index uint32) []byte {
	value := make([]byte, bytes)
	fill(value, uint64(index))
	return value
}
