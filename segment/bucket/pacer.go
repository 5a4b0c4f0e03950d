package bucket

import (
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// smallRequestBytes is the size up to which a request counts against the rate but does not wait.
// A backlog of objects therefore can't delay the metadata or an idle partition's restore point.
const smallRequestBytes = 64 << 10

// pacer spaces requests so that their bytes stay within a rate.
type pacer struct {
	rate core.Size // per second; 0 is unlimited, too

	mu   sync.Mutex
	free time.Time // when the bytes reserved so far have been paid for
}

// reserve returns how long a request must wait before it starts.
func (p *pacer) reserve(now time.Time, bytes int) time.Duration {
	if p.rate == 0 || p.rate == core.SizeUnlimited {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(p.free.Sub(now), 0)
	p.free = now.Add(wait + time.Duration(float64(bytes)/float64(p.rate)*float64(time.Second)))
	if bytes <= smallRequestBytes {
		return 0
	}
	return wait
}
