package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// confirmOwner calls next once a new list shows that the bucket has the cluster's current snapshot, and
// nothing of a clone or a restore. The node's last check may be too old to justify deleting an object, or
// calling it missing. If the list keeps failing this test, the node's next check reports why.
// next is told whether that took more than one list.
func (s *session) confirmOwner(next func(retried bool)) {
	var retry timer
	failures := 0
	retry.expire = func() {
		if s.ended {
			return
		}
		expected, current, foreign := s.Shard.RemoteStatus().Uploaded, false, false
		s.list(object.MetadataPrefix(s.cluster), "", func(keys []core.BucketKey, more func()) {
			for _, k := range keys {
				name, isSnapshot := object.ParseMetadataKey(s.cluster, k.Key)
				current = current || isSnapshot && name.Epoch >= expected
				foreign = foreign || isSnapshot && !s.Shard.RemoteStatus().Owns(name.Epoch, name.Token) ||
					object.IsRestoredKey(s.cluster, k.Key)
			}
			more()
		}, func() {
			if current && !foreign {
				next(failures > 0)
				return
			}
			failures++
			s.shared.setTimer(&retry, s.retryTime(failures))
		})
	}
	retry.expire()
}
