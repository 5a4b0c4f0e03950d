package goadapter

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// poll calls Poll once.
func (k *consumer) poll(ctx context.Context, f line.Fields) (line.Fields, error) {
	if f.Has("wait") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.Duration("wait"))
		defer cancel()
	}
	k.beforeRead()
	records, err := k.reader.Poll(ctx)
	if f.Has("wait") && errors.Is(err, ctx.Err()) {
		err = nil
	}
	var polled line.Messages
	for i, r := range records {
		k.received(&records[i], f)
		polled.Add(int(r.Partition), r.Offset, len(r.Value))
	}
	return polled.Fields(), err
}

// take runs count iterations of the consumer's loop.
func (k *consumer) take(f line.Fields) (line.Fields, error) {
	var taken line.Messages
	for range f.Int("count") {
		r, err := k.next(f)
		if err != nil {
			return nil, err
		}
		taken.Add(int(r.Partition), r.Offset, len(r.Value))
	}
	return taken.Fields(), nil
}

var memoryMark atomic.Int64

// MarkMemory remembers the size of the process's live heap.
func MarkMemory() { memoryMark.Store(liveBytes()) }

// RetainedMemory returns how much the live heap has grown since MarkMemory.
func RetainedMemory() line.Fields {
	return line.Fields{"bytes": fmt.Sprint(liveBytes() - memoryMark.Load())}
}

func liveBytes() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its contents for one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
