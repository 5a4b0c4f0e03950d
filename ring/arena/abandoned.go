package arena

import "sync"

// abandoned holds the mappings of simulated processes that have exited, by size. Later ones reuse
// them, because zeroing huge pages would take much of a simulation's time. A real broker never
// abandons a mapping.
var abandoned = struct {
	sync.Mutex
	bySize map[int][][]byte
}{bySize: map[int][][]byte{}}

func keepAbandoned(mapping []byte) error {
	abandoned.Lock()
	defer abandoned.Unlock()
	abandoned.bySize[len(mapping)] = append(abandoned.bySize[len(mapping)], mapping)
	return nil
}

// reserveOrReuse is like reserve, but the memory is not necessarily zeroed.
func reserveOrReuse(bytes int) ([]byte, error) {
	abandoned.Lock()
	defer abandoned.Unlock()
	kept := abandoned.bySize[bytes]
	if len(kept) == 0 {
		return reserve(bytes)
	}
	abandoned.bySize[bytes] = kept[:len(kept)-1]
	return kept[len(kept)-1], nil
}
