package window

import "hash/maphash"

const chunkKeys = 64

// chainSeed keeps producers from choosing keys that share a chain. It has no effect on any result.
var chainSeed = maphash.MakeSeed()

// keyTable is a chained hash table that numbers its keys from 1. It takes less than half the memory of a
// Go map with a list of the keys. The zero value is empty.
type keyTable struct {
	chunks []*[chunkKeys]key
	chains []uint32 // the first key of each; the length is a power of two
	last   uint32   // the highest number issued
	spare  uint32   // the first of the removed keys, whose hash is 0
	count  int
}

func (t *keyTable) get(n uint32) *key { return &t.chunks[(n-1)/chunkKeys][(n-1)%chunkKeys] }

func (t *keyTable) chain(hash uint64) *uint32 {
	return &t.chains[maphash.Comparable(chainSeed, hash)&uint64(len(t.chains)-1)]
}

// numberOf returns the number of the key with a hash, or 0.
func (t *keyTable) numberOf(hash uint64) (n uint32) {
	if t.count > 0 {
		for n = *t.chain(hash); n != 0 && t.get(n).hash != hash; {
			n = t.get(n).next
		}
	}
	return n
}

// add stores a new key and returns its number. The key inherits the empty backlog of a removed one.
func (t *keyTable) add(k key) uint32 {
	if t.count++; t.count > len(t.chains) {
		t.chains = make([]uint32, max(chunkKeys, 2*len(t.chains)))
		t.removeIf(func(*key) bool { return false })
	}
	n := t.spare
	if n != 0 {
		t.spare = t.get(n).next
	} else {
		if t.last%chunkKeys == 0 {
			t.chunks = append(t.chunks, new([chunkKeys]key))
		}
		t.last++
		n = t.last
	}
	first := t.chain(k.hash)
	k.backlog, k.next, *first = t.get(n).backlog, *first, n
	*t.get(n) = k
	return n
}

// remove removes one key.
func (t *keyTable) remove(n uint32) {
	k := t.get(n)
	link := t.chain(k.hash)
	for *link != n {
		link = &t.get(*link).next
	}
	*link, k.hash, k.next, t.spare = k.next, 0, t.spare, n
	t.count--
}

// removeIf removes the keys that match, and rebuilds the chains from the others.
func (t *keyTable) removeIf(match func(*key) bool) {
	clear(t.chains)
	for n := t.last; n > 0; n-- {
		switch k := t.get(n); {
		case k.hash == 0:
		case match(k):
			k.hash, k.next, t.spare = 0, t.spare, n
			t.count--
		default:
			first := t.chain(k.hash)
			k.next, *first = *first, n
		}
	}
}
