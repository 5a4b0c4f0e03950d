package cold_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Many readers share a cache of eight blocks, and a few frames need all of it. Requests finish in any
// order or time out, and the ports are sometimes full. Every reader must get every record.
func TestReadersMakeProgressInASmallCache(t *testing.T) {
	const records, readers, stepsMax = 200, 20, 50_000
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, b := rand.New(rand.NewPCG(seed, 0)), newBroker(t, scaled)
			b.slabs().Max = 32 << 10
			for i := range records {
				size := random.IntN(2 * valueBytes)
				if i%70 == 69 {
					size = 30_000
				}
				shardtest.ProduceN(b.Node, b.id, 1, 1, size)
			}
			b.offload()
			b.hold()

			var next [readers]int64
			send := func(reader int) {
				r := b.FetchRequest(b.id, core.Offset(next[reader]))
				r.ID, r.Conn = 1, mail.ConnRef{Slot: uint32(reader), Serial: 1}
				r.BytesMax, r.Wait = uint32(1+random.IntN(8000)), random.Int64N(int64(5*time.Second))
				b.Send(&r)
			}
			for i := range next {
				next[i] = random.Int64N(records)
				send(i)
			}
			for step, left := 0, readers; left > 0; step++ {
				if step == stepsMax {
					t.Fatalf("the readers are stuck at %v: %+v", next, b.cache().Stats)
				}
				b.Bucket.Full, b.Workers[0].Full = random.IntN(10) == 0, random.IntN(10) == 0
				if pending := b.Bucket.Pending; len(pending) > 0 && random.IntN(8) == 0 {
					pending[random.IntN(len(pending))].Fail(mem.ErrTimeout)
				} else if len(pending) > 0 {
					pending[random.IntN(len(pending))].Succeed()
				}
				b.Clock.Advance(time.Duration(random.IntN(40)) * time.Millisecond)
				b.Turn()
				for _, a := range b.Responses() {
					i := int(a.Conn.Slot)
					if a.Err == nil {
						b.want(b.take(a.Batches), next[i], int64(a.Offset))
						next[i] = int64(a.Offset)
					} else if a.Err.WaitMs == 0 { // anything but OVERLOADED
						t.Fatal(a.Err)
					}
					if next[i] == records {
						left--
					} else {
						send(i)
					}
				}
				if counted := b.cache().ColdBytes; counted != int64(b.slabs().InUse) {
					t.Fatalf("the cache counts %d bytes, but holds %d", counted, b.slabs().InUse)
				}
			}
			b.Bucket.Full, b.Workers[0].Full = false, false
			b.heal()
			if b.wait(10 * time.Minute); b.slabs().InUse != 0 || b.cache().ColdPending != 0 || b.responseBytes() != 0 {
				t.Errorf("the idle cache has the counters %+v", b.cache().Stats)
			}
		})
	}
}
