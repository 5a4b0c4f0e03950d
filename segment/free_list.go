package segment

// freeList holds values for reuse. Its owner appends them, and limits their number.
type freeList[T any] []*T

// get removes the newest value, or returns a new one if the list is empty.
func (l *freeList[T]) get() *T {
	last := len(*l) - 1
	if last < 0 {
		return new(T)
	}
	item := (*l)[last]
	(*l)[last] = nil
	*l = (*l)[:last]
	return item
}
