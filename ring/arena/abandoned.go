package arena

import "sync"

// abandoned are the mappings of simulated processes that have ended, by size. The next ones use
// them again: clearing huge pages would be a large part of a simulation. A broker leaves none.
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

// reserveOrReuse is reserve, but the memory may hold anything.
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
