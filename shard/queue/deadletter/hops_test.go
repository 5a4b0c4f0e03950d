package deadletter

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Otherwise a producer could keep its jobs from being dead-lettered.
func TestOnlyADeadLettersValidHopsCount(t *testing.T) {
	own := origin
	own.OwnTarget = true
	hops := func(value string) proto.Header { return proto.Header{Key: []byte(HeaderHops), Value: []byte(value)} }
	reason := proto.Header{Key: []byte(HeaderReason), Value: []byte("nacked")}
	for name, c := range map[string]struct {
		headers []proto.Header
		want    Obstacle
	}{
		"a dead letter at the limit": {[]proto.Header{hops("8"), reason}, Looping},
		"an ordinary job":            {[]proto.Header{hops("8")}, NoObstacle},
		"a count that overflows":     {[]proto.Header{hops("65536"), reason}, NoObstacle},
	} {
		batch := source(t, proto.CodecNone, 0, proto.Record{Headers: c.headers})
		if got := new(Composer).Compose([][]byte{batch}, own, deaths(0), now, topicMax); got.Obstacle != c.want {
			t.Errorf("%s: got the obstacle %d, want %d", name, got.Obstacle, c.want)
		}
	}
}
