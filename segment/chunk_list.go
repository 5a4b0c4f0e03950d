package segment

// chunkOrder selects one of a chunk's pairs of links, so that it can be in two lists at once.
type chunkOrder uint8

const (
	byAge chunkOrder = iota
	byOrigin
)

type chunkLinks struct{ older, newer *chunk }

// chunkList is a doubly linked list of closed chunks. A list is always used with the same order.
type chunkList struct {
	oldest, newest *chunk
	bytes          int64 // the sum of chunk.charged
}

func (l *chunkList) push(c *chunk, order chunkOrder) {
	c.links[order] = chunkLinks{older: l.newest}
	if l.newest != nil {
		l.newest.links[order].newer = c
	} else {
		l.oldest = c
	}
	l.newest = c
	l.bytes += c.charged
}

func (l *chunkList) remove(c *chunk, order chunkOrder) {
	links := c.links[order]
	if links.older != nil {
		links.older.links[order].newer = links.newer
	} else {
		l.oldest = links.newer
	}
	if links.newer != nil {
		links.newer.links[order].older = links.older
	} else {
		l.newest = links.older
	}
	c.links[order] = chunkLinks{}
	l.bytes -= c.charged
}
