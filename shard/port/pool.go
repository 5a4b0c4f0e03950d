package port

// Pool is a per-shard free list, so that steady-state work allocates nothing. Declare it as a
// package variable next to its element type.
type Pool[T any] struct{ index int }

// poolMax limits the free items of each type on a shard.
const poolMax = 4096

// pools counts the pools of the process; it is final when main begins.
var pools int

// NewPool returns a new pool. Call it only to initialize a package variable.
func NewPool[T any]() Pool[T] {
	pools++
	return Pool[T]{pools - 1}
}

func (p Pool[T]) freeList(s *Shard) *[]*T {
	spare, ok := s.freeLists[p.index].(*[]*T)
	if !ok {
		spare = new([]*T)
		s.freeLists[p.index] = spare
	}
	return spare
}

// Get returns a pooled item, or a new one.
func (p Pool[T]) Get(s *Shard) *T {
	spare := p.freeList(s)
	if n := len(*spare); n > 0 {
		item := (*spare)[n-1]
		(*spare)[n-1] = nil
		*spare = (*spare)[:n-1]
		return item
	}
	return new(T)
}

// Put returns an item to the pool. The caller must have reset it.
func (p Pool[T]) Put(s *Shard, item *T) {
	if spare := p.freeList(s); len(*spare) < poolMax {
		*spare = append(*spare, item)
	}
}
