package mem

import (
	"iter"
	"maps"
	"math/bits"
	"slices"
)

// chunkPages is the number of bits in a chunk's mask.
const chunkPages = 64

// pageMap maps page numbers to values. Most pages of a simulated disk are allocated but never
// written, so it stores them as one bit each. The zero value is an empty map.
type pageMap[V any] struct {
	present map[int64]uint64 // by chunk of pages: a bit for each page that is in the map
	values  map[int64][]V    // only those that are not nil
	count   int
}

func (m *pageMap[V]) has(number int64) bool {
	return m.present[number/chunkPages]>>(number%chunkPages)&1 != 0
}

// get returns a page's value, or nil.
func (m *pageMap[V]) get(number int64) []V { return m.values[number] }

func (m *pageMap[V]) set(number int64, value []V) {
	if m.present == nil {
		m.present, m.values = map[int64]uint64{}, map[int64][]V{}
	}
	chunk, bit := number/chunkPages, uint64(1)<<(number%chunkPages)
	mask := m.present[chunk]
	if mask&bit == 0 {
		m.present[chunk] = mask | bit
		m.count++
	}
	if value != nil {
		m.values[number] = value
	} else if mask&bit != 0 {
		delete(m.values, number)
	}
}

func (m *pageMap[V]) remove(number int64) {
	if m.has(number) {
		m.present[number/chunkPages] &^= 1 << (number % chunkPages)
		delete(m.values, number)
		m.count--
	}
}

// numbers yields the page numbers in no particular order. The caller may remove the current one.
func (m *pageMap[V]) numbers() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for chunk, mask := range m.present {
			for ; mask != 0; mask &= mask - 1 {
				if !yield(chunk*chunkPages + int64(bits.TrailingZeros64(mask))) {
					return
				}
			}
		}
	}
}

func (m *pageMap[V]) sortedNumbers() []int64 { return slices.Sorted(m.numbers()) }

// clone returns a copy that shares the values.
func (m *pageMap[V]) clone() pageMap[V] {
	return pageMap[V]{maps.Clone(m.present), maps.Clone(m.values), m.count}
}
