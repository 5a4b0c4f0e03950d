package groups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Broker is the broker that is measured.
type Broker struct {
	Address string // for clients
	Admin   string // for metrics and profiles
}

// Logf reports the progress of a measurement, one line per call.
type Logf func(format string, args ...any)

func (b *Broker) connect(ctx context.Context) (*pulsemq.Client, error) {
	return pulsemq.Connect(ctx, b.Address, pulsemq.ClientName("groups"))
}

// each calls do concurrently for each number below count, and stops at the first error.
func each(ctx context.Context, workers, count int, do func(i int) error) error {
	var all sync.WaitGroup
	numbers, failures := make(chan int), make(chan error, workers)
	for range workers {
		all.Go(func() {
			for i := range numbers {
				if err := do(i); err != nil {
					failures <- err
					return
				}
			}
		})
	}
	var failed error
	for i := 0; i < count && failed == nil; i++ {
		select {
		case numbers <- i:
		case failed = <-failures:
		case <-ctx.Done():
			failed = ctx.Err()
		}
	}
	close(numbers)
	all.Wait()
	close(failures)
	for err := range failures {
		failed = errors.Join(failed, err)
	}
	return failed
}

// Memory is the broker's memory use. Payload is the part of resident memory that is in arenas,
// which does not depend on the number of groups.
type Memory struct {
	Heap, Resident, Payload int64 // bytes
	Groups                  int64
}

func (m Memory) String() string {
	return fmt.Sprintf("heap %.1f MiB, resident %.1f MiB (up to %.1f MiB of it is payload), %d groups",
		float64(m.Heap)/(1<<20), float64(m.Resident)/(1<<20), float64(m.Payload)/(1<<20), m.Groups)
}

// memory measures the broker after a garbage collection. It first waits until the metrics, which
// can be a second old, show the given number of groups. -1 matches any number.
func (b *Broker) memory(ctx context.Context, groups int) (Memory, error) {
	for end := time.Now().Add(30 * time.Second); ; {
		// Collect before every scrape, or the garbage of earlier scrapes would count as heap.
		for range 2 { // the second collection frees finalized objects
			if _, err := b.Page(ctx, "/debug/pprof/heap?gc=1"); err != nil {
				return Memory{}, err
			}
		}
		page, err := b.Page(ctx, "/metrics")
		if err != nil {
			return Memory{}, err
		}
		m := Memory{int64(page.sum("go_memstats_heap_alloc_bytes")),
			int64(page.sum("process_resident_memory_bytes")),
			int64(page.sum("pulsemq_arena_touched_bytes")), int64(page.sum("pulsemq_groups"))}
		if groups < 0 || m.Groups == int64(groups) {
			return m, nil
		}
		if time.Now().After(end) {
			return m, fmt.Errorf("the metrics show %d groups, expected %d", m.Groups, groups)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Page is a response body from the admin port.
type Page []byte

// Page fetches a path from the admin port.
func (b *Broker) Page(ctx context.Context, path string) (Page, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.Admin+path, nil)
	if err != nil {
		return nil, err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s returned %s", path, answer.Status)
	}
	return text, err
}

// sum adds up all series of a metric.
func (p Page) sum(family string) (sum float64) {
	lines := bufio.NewScanner(strings.NewReader(string(p)))
	for lines.Scan() {
		rest, ok := strings.CutPrefix(lines.Text(), family)
		if !ok || rest == "" || rest[0] != ' ' && rest[0] != '{' {
			continue
		}
		value, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
		if err == nil {
			sum += value
		}
	}
	return sum
}
