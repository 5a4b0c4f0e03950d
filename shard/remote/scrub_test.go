package remote_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// scrubbed returns a broker with offloaded objects, and their keys. Its week lasts 14 hours.
func scrubbed(t *testing.T, interval time.Duration) (b *broker, keys []string) {
	b = newBroker(t, func(o *port.RemoteOptions) {
		small(o)
		o.FullSweepInterval, o.VerifyInterval = 14*time.Hour, interval
	})
	b.produce(70)
	b.flush()
	b.offload()
	return b, slices.DeleteFunc(b.dataKeys(), func(key string) bool {
		data, _ := b.Bucket.Store.Object(key)
		return len(data) <= object.HeaderBytes // a page
	})
}

func (b *broker) waitHours(n int) {
	for range n {
		b.wait(time.Hour)
	}
}

func TestEachObjectIsDownloadedOncePerVerifyInterval(t *testing.T) {
	for interval, want := range map[time.Duration]int{42 * time.Hour: 2, core.DurationUnlimited: 0} { // a header and the blocks
		b, keys := scrubbed(t, interval)
		b.waitHours(14)
		b.requests = nil
		b.waitHours(42)
		for _, key := range keys {
			if got := b.count(core.BucketGet, key); got != want {
				t.Fatalf("with the interval %v, %s had %d requests, want %d", interval, key, got, want)
			}
		}
	}
}

func TestCorruptObjectsAreFoundWithoutARequestDespiteRestarts(t *testing.T) {
	b, keys := scrubbed(t, 28*time.Hour)
	b.corrupted = true
	data, _ := b.Bucket.Store.Object(keys[3])
	data[len(data)-1] ^= 1
	for hour := 0; b.status().MissingKey != keys[3]; hour += 5 {
		if hour > 28+14 {
			t.Fatalf("the status is %+v after %d hours", b.status(), hour)
		}
		b.restart()
		b.waitHours(5)
	}
}

func TestSlowScrubContinuesInLaterSweeps(t *testing.T) {
	b, keys := scrubbed(t, 14*time.Hour)
	b.requests = nil
	b.fail = func(op *core.BucketOp) error {
		if op.Position > 0 {
			b.Clock.Advance(2 * time.Minute)
		}
		return nil
	}
	for range 14 + 2*len(keys) {
		before := len(b.requests)
		b.wait(30 * time.Minute)
		b.wait(30 * time.Minute)
		objects := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			return !slices.Contains(b.requests[before:], core.BucketGet.String()+" "+key)
		})
		if len(objects) > 2 {
			t.Fatalf("%d objects were downloaded in one hour", len(objects))
		}
	}
	for _, key := range keys {
		if b.count(core.BucketGet, key) == 0 {
			t.Errorf("%s was never downloaded", key)
		}
	}
}
