package posix

import "sync"

const (
	// sparesMax bounds how many closed Files are kept.
	sparesMax = 64
	// sparesResting is how many Files must be closed after a File before it is reused. Code that
	// uses a File just after closing it then gets an error instead of accessing another file.
	sparesResting = 32
)

// spares is a pool of closed Files for reuse. It is safe for concurrent use.
type spares struct {
	lock  sync.Mutex
	list  [sparesMax]*File // a ring, by the time of closing
	first int
	count int
}

// get returns a closed File.
func (s *spares) get() *File {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.count <= sparesResting {
		return &File{}
	}
	file := s.list[s.first]
	s.list[s.first] = nil
	s.first = (s.first + 1) % sparesMax
	s.count--
	return file
}

// put adds a closed File to the pool, or leaves it to the garbage collector if the pool is full.
func (s *spares) put(file *File) {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.count < sparesMax {
		s.list[(s.first+s.count)%sparesMax] = file
		s.count++
	}
}
