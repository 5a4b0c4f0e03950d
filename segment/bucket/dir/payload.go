package dir

import (
	"errors"
	"io"
	"sync"
)

var errAbandoned = errors.New("the request was abandoned")

// payload is a request's data. System calls never get that memory directly, because one may hang
// until after the request has timed out and the memory has been reused.
type payload struct {
	size     int64 // of all the parts; it never changes
	mu       sync.Mutex
	parts    [][]byte
	used     int // bytes of parts[0]
	detached bool
}

// detach ends all use of the request's memory.
func (p *payload) detach() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.detached = true
}

// Read copies the next bytes out of the data.
func (p *payload) Read(b []byte) (int, error) {
	n, err := p.advance(b, func(part, b []byte) int { return copy(b, part) })
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write copies b into the data.
func (p *payload) Write(b []byte) (int, error) {
	return p.advance(b, func(part, b []byte) int { return copy(part, b) })
}

func (p *payload) advance(b []byte, move func(part, b []byte) int) (total int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.detached {
		return 0, errAbandoned
	}
	for total < len(b) && len(p.parts) > 0 {
		n := move(p.parts[0][p.used:], b[total:])
		if total, p.used = total+n, p.used+n; p.used == len(p.parts[0]) {
			p.parts, p.used = p.parts[1:], 0
		}
	}
	return total, nil
}
