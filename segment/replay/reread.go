package replay

import (
	"fmt"
	"log/slog"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// ReadConfirmed is like Read, but rereads a journal that lacks synced groups until that loss is confirmed or gone. The
// disk may have returned wrong bytes. A torn end is the normal result of a crash, and causes no wait.
func ReadConfirmed(d *Location, keepBytes int64, log *slog.Logger, rounds suspect.Rounds) (*Journal, error) {
	var watch suspect.Watch
	for messages := log; ; messages = slog.New(slog.DiscardHandler) {
		r, err := Read(d, keepBytes, messages)
		if err != nil {
			return nil, err
		}
		if r.Corruptions == 0 {
			if messages != log {
				log.Warn("a journal that looked corrupt is intact; the disk has returned wrong bytes")
			}
			return r, nil
		}
		if watch.Fail(rounds.Now(), r.lostGroups...).Proven() {
			return r, nil
		}
		if !rounds.Next() {
			return nil, fmt.Errorf("the journal of shard %d has different corruption each time it is read: check the disk, its cable and the memory", d.Shard)
		}
		for _, f := range r.Files {
			format.UncacheFile(d.Files, f.Path)
		}
	}
}
