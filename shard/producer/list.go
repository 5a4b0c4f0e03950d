package producer

// list is a doubly linked list of producers. A producer is in at most one list.
type list struct{ oldest, newest *producer }

// push makes p the newest producer.
func (l *list) push(p *producer) {
	p.previous, p.next = l.newest, nil
	if l.newest == nil {
		l.oldest = p
	} else {
		l.newest.next = p
	}
	l.newest = p
}

func (l *list) unlink(p *producer) {
	if p.previous == nil {
		l.oldest = p.next
	} else {
		p.previous.next = p.next
	}
	if p.next == nil {
		l.newest = p.previous
	} else {
		p.next.previous = p.previous
	}
	p.previous, p.next = nil, nil
}
