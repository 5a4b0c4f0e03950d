package thread

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

// Group is a set of worker threads that move between CPUs together. No other thread inherits their
// CPUs, because the Go runtime never clones a locked thread. The zero value is an empty group.
type Group struct {
	mu      sync.Mutex
	threads []int
	cpus    []int // nil until the first Place
}

// Join locks the calling goroutine to its thread permanently, and adds the thread to the group. The
// goroutine must call Leave before it ends.
func (g *Group) Join() {
	runtime.LockOSThread()
	setName("worker")
	g.mu.Lock()
	defer g.mu.Unlock()
	g.threads = append(g.threads, currentID())
	if g.cpus != nil {
		_ = place(currentID(), g.cpus) // the thread works on any CPU, and Place reports the same error
	}
}

// Leave removes the calling thread, whose ID the kernel will reuse.
func (g *Group) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.threads = slices.DeleteFunc(g.threads, func(id int) bool { return id == currentID() })
}

// Place restricts the group's threads to some CPUs, including threads that join later.
func (g *Group) Place(cpus []int) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cpus = cpus
	return g.apply()
}

// Restore repeats the last Place, after something else has changed the threads' CPUs.
func (g *Group) Restore() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.cpus == nil {
		return nil
	}
	return g.apply()
}

func (g *Group) apply() error {
	for _, id := range g.threads {
		if err := place(id, g.cpus); err != nil {
			return err
		}
	}
	return nil
}

// Time returns the CPU time that the group's threads have used.
func (g *Group) Time() (used time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range g.threads {
		used += cpuTime(id)
	}
	return used
}
