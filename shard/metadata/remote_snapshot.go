package metadata

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// snapshotsMin is how many snapshots stay in the bucket however old they are.
const snapshotsMin = 3

// storedSnapshot describes the newest snapshot that the controller has uploaded in its term.
type storedSnapshot struct {
	key       string // "" if there is none, or if it is corrupt
	size      int64
	checksum  uint32
	checkedAt int64
	// corrupt is the key of a snapshot that has failed its check, and is deleted once it is replaced.
	corrupt string
}

// upload stores the current state and reads it back. It then deletes the obsolete keys, so that the
// bucket always has a snapshot to restore from, and commits the action that records the upload.
func (d *round) upload(action cluster.RemoteAction, obsolete []string, next func()) {
	r := d.control
	if err := d.stillController(); err != nil {
		d.fail(err)
		return
	}
	r.uploadAt = d.startedAt + int64(r.shard.Options.Remote.SnapshotInterval)
	state := r.service.cloneState()
	name := object.MetadataName{Epoch: state.Epoch(), Token: state.Remote().Newest().Token}
	s := storedSnapshot{key: object.MetadataKey(d.clusterID, name), checkedAt: r.shard.Now}
	record := func() {
		if len(d.foreign) == 0 {
			r.sight(d.startedAt)
		}
		d.commit(&cluster.RemoteSet{Action: action, After: name.Token, Uploaded: name.Epoch,
			UploadedAt: r.shard.WallMillis()}, func() {
			if r.stored.corrupt != s.key { // a retry may have replaced it under the same key
				s.corrupt = r.stored.corrupt
			}
			if !slices.Contains(d.own, name) {
				d.own = append(d.own, name)
			}
			r.stored = s
			r.purge.uploaded(r, state, name.Epoch)
			next()
		})
	}
	var b []byte
	encode := func() { // a snapshot can have many megabytes
		b = state.AppendRemoteSnapshot(nil)
		s.size, s.checksum = int64(len(b)), crc32.ChecksumIEEE(b)
	}
	d.work(encode, func() {
		d.request(&core.BucketOp{Kind: core.BucketPut, Key: s.key, Data: [][]byte{b}}, func() {
			d.readBack(s, func() { d.deleteAll(obsolete, record) })
		})
	})
}

// checkStored reads the newest snapshot back if that is due or its size is wrong, and then calls next.
func (d *round) checkStored(next func()) {
	r := d.control
	s := &r.stored
	if s.key == "" || !d.recheck && d.storedSize == s.size &&
		r.shard.Now < s.checkedAt+int64(r.shard.Options.Remote.PurgeInterval) {
		next()
		return
	}
	d.readBack(*s, func() {
		s.checkedAt = d.startedAt
		next()
	})
}

// readBack calls next if the bucket returns a snapshot as it was uploaded. Otherwise the round fails,
// and the next one uploads again.
func (d *round) readBack(s storedSnapshot, next func()) {
	op := &core.BucketOp{Kind: core.BucketGet, Key: s.key, Data: [][]byte{make([]byte, s.size)}}
	var checksum uint32
	d.request(op, func() {
		d.work(func() { checksum = crc32.ChecksumIEEE(op.Data[0][:op.Bytes]) }, func() {
			if op.Size == s.size && checksum == s.checksum {
				next()
				return
			}
			d.control.stored = storedSnapshot{corrupt: s.key}
			d.shard.Ports.Log.Error("a metadata snapshot in the bucket is corrupt; uploading a new one", "key", s.key)
			d.fail(fmt.Errorf("the metadata snapshot %s is corrupt, and has not been replaced yet", s.key))
		})
	})
}

// deleteOlder deletes a corrupt snapshot, and those that were replaced at least a purge delay ago.
// Until then, one of them can bring back a deleted topic, or belongs to an original that has yet to
// notice its clone.
func (d *round) deleteOlder() {
	r := d.control
	if r.service.state.Remote().Mode != cluster.RemoteActive || !r.ownsToken() || r.stored.key == "" {
		d.succeed()
		return
	}
	r.purge.start(r)
	var keys []string
	kept := 0
	for _, name := range slices.Backward(d.own) {
		key := object.MetadataKey(d.clusterID, name)
		if key == r.stored.corrupt || kept >= snapshotsMin && name.Epoch < r.purge.aged.uploaded {
			keys = append(keys, key)
		} else {
			kept++
		}
	}
	d.deleteAll(keys, d.succeed)
}
