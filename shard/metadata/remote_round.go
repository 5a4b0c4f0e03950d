package metadata

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
)

const (
	// listedMax limits the cluster's own keys that a round remembers, and the foreign ones. A later
	// round deals with the rest.
	listedMax = core.BucketListMax

	// foreignShownMax limits the foreign keys in the status.
	foreignShownMax = 16

	// predecessorsMax is how many snapshots of earlier controllers are kept for a while.
	predecessorsMax = 8
)

var (
	errNoBucket = errors.New("the cluster has tiered storage, but this node has no remote.url: set it as on the other nodes, and restart the node")

	errNotController = proto.CodeNotLeader.Errorf("this node is not the controller; try again")
)

// round is one check of the cluster's snapshots in the bucket. On the controller, it continues with
// whatever the check has shown to be necessary:
//
//	list ─> claim a token ─> upload ─> record the upload ─> delete older snapshots
//	    └─> fence ────────────┘
//
// Every upload directly follows a list, so a failed upload is repeated only by a new round.
type round struct {
	bucketJob
	control   *remoteControl
	clusterID string
	startedAt int64
	// expected is the epoch of the newest recorded upload when the round started. A place without a
	// snapshot that new is not the cluster's bucket, or is an old copy of it.
	expected uint64

	own     []object.MetadataName // ascending
	newest  uint64                // the highest epoch among the cluster's own keys, or 0
	foreign []string
	passed  bool // the check has passed on the controller, and the round has continued
}

func (r *remoteControl) startRound() {
	state := r.service.state
	d := &round{control: r, clusterID: state.ClusterID(), startedAt: r.shard.Now,
		expected: state.Remote().Uploaded}
	d.bucketJob = bucketJob{shard: r.shard, failed: d.report, mayDelete: d.stillController}
	r.round = d
	if r.shard.Ports.Bucket == nil {
		d.fail(errNoBucket)
		return
	}
	check := func() { d.list(object.MetadataPrefix(d.clusterID), false, d.classify, d.decide) }
	if !r.mustRetireToken() {
		check()
		return
	}
	d.addToken(cluster.RemoteClaim, check)
	r.token = 0 // even if that fails; the token for uploads is claimed after the check, as usual
}

// mustRetireToken reports whether a single broker has just started, and its previous process's token is
// still the newest. If this is an old copy, the original may have uploaded later epochs under that
// token. They would look like the broker's own once its epoch has caught up, which can happen while the
// bucket is unavailable. A newer token keeps them foreign, even across restarts.
func (r *remoteControl) mustRetireToken() bool {
	remote := r.service.state.Remote()
	return r.token == 0 && !r.service.state.Clustered() && remote.Mode == cluster.RemoteActive &&
		remote.Uploaded >= remote.Newest().Epoch
}

// classify sorts listed keys into own and foreign ones. It ignores keys that no cluster has written.
func (d *round) classify(keys []string, next func()) {
	for _, key := range keys {
		switch name, ok := object.ParseMetadataKey(d.clusterID, key); {
		case !ok:
		case d.control.service.state.OwnsSnapshot(name.Epoch, name.Token):
			if d.newest = max(d.newest, name.Epoch); len(d.own) < listedMax {
				d.own = append(d.own, name)
			}
		case len(d.foreign) < listedMax:
			d.foreign = append(d.foreign, key)
		}
	}
	next()
}

// decide acts on a complete list.
func (d *round) decide() {
	r := d.control
	mode := r.service.state.Remote().Mode
	r.status.Foreign = d.foreign[:min(len(d.foreign), foreignShownMax)]
	foreign, missing := len(d.foreign) > 0, d.newest < d.expected
	switch {
	case r.resume != nil && (mode == cluster.RemoteFenced || missing && !foreign):
		d.resume()
	case foreign && mode != cluster.RemoteFenced && r.term == 0:
		d.awaitMetadata()
	case foreign && mode != cluster.RemoteFenced:
		d.fence()
	case missing && !foreign:
		d.fail(d.missingError())
	default:
		r.respondToResume(nil) // there is nothing to resume
		d.maintain()
	}
}

func (d *round) missingError() error {
	found := "has no metadata snapshot of cluster " + d.clusterID
	if d.newest > 0 {
		found = fmt.Sprintf("has only an old metadata snapshot of cluster %s (epoch %d, but %d was uploaded)",
			d.clusterID, d.newest, d.expected)
	}
	return fmt.Errorf("the bucket %s: check that remote.url is the same on every node, and that its directory is mounted; if the bucket was lost or replaced, run pulsectl remote resume", found)
}

// awaitMetadata handles unknown keys on a node that is not the controller. Its metadata is usually
// just a moment behind, so its last sighting stands until it expires. Only the controller fences.
func (d *round) awaitMetadata() {
	r := d.control
	if r.shard.Now >= r.status.SeenUntil && r.backoff == r.shard.Options.Remote.SnapshotInterval {
		d.fail(fmt.Errorf("the bucket has the snapshot %s, which this node does not know: check that remote.url is the same on every node, and that the node can reach the controller",
			d.foreign[0]))
		return
	}
	d.retry()
}

// fence stops the cluster, and uploads a snapshot that the other cluster will find foreign in turn.
func (d *round) fence() {
	r := d.control
	r.loseSight()
	r.purge.reset()
	d.addToken(cluster.RemoteFence, func() {
		r.respondToResume(proto.CodeInvalidRequest.Errorf(
			"another cluster has just uploaded %s, so this one is now fenced: stop the other cluster, then resume again",
			d.foreign[0]))
		d.upload(func(c *cluster.RemoteSet) { d.commit(c, d.succeed) })
	})
}

// maintain uploads the metadata if that is due, and deletes what is no longer needed.
func (d *round) maintain() {
	r := d.control
	if d.newest > 0 && len(d.foreign) == 0 {
		r.sight(d.startedAt)
	}
	if r.term == 0 {
		d.succeed()
		return
	}
	d.passed = true
	if !r.uploadNeeded() || r.shard.Now < r.uploadAt {
		d.deleteOlder()
		return
	}
	upload := func() { d.upload(func(c *cluster.RemoteSet) { d.commit(c, d.deleteOlder) }) }
	if r.ownsToken() {
		upload()
		return
	}
	d.addToken(cluster.RemoteClaim, upload)
}

// addToken commits a fresh token. That succeeds only if no other node has committed one that this
// node did not know when it listed the keys.
func (d *round) addToken(action cluster.RemoteAction, next func()) {
	r := d.control
	if r.term != r.service.controllerTerm() {
		d.fail(errNotController)
		return
	}
	r.token = max(1, r.shard.Ports.Nonce())
	r.purge.reset()
	d.commit(&cluster.RemoteSet{Action: action, After: r.service.state.Remote().Newest().Token,
		Token: r.token}, func() {
		r.claimedAt = r.shard.Now
		next()
	})
}

// commit calls next once the command has been applied.
func (d *round) commit(command *cluster.RemoteSet, next func()) {
	s := d.control.service
	c := &change{service: s, command: command, done: func(err *proto.Error) {
		if err != nil {
			d.fail(err)
		} else if !d.ended {
			next()
		}
	}}
	if err := s.submit(c); err != nil {
		d.fail(err)
	}
}

func (d *round) stillController() error {
	if !d.control.ownsToken() {
		return errNotController
	}
	return nil
}

// upload stores the current state, and passes the command that records the upload to next.
func (d *round) upload(next func(*cluster.RemoteSet)) {
	r := d.control
	if err := d.stillController(); err != nil {
		d.fail(err)
		return
	}
	r.uploadAt = d.startedAt + int64(r.shard.Options.Remote.SnapshotInterval)
	e := &snapshotEncoder{state: r.service.cloneState()}
	name := object.MetadataName{Epoch: e.state.Epoch(), Token: r.token}
	e.done = func() {
		d.request(&core.BucketOp{Kind: core.BucketPut, Key: object.MetadataKey(d.clusterID, name),
			Data: [][]byte{e.object}}, func() {
			if len(d.foreign) == 0 {
				r.sight(d.startedAt)
			}
			r.purge.uploaded(r, e.state)
			next(&cluster.RemoteSet{Action: cluster.RemoteRecord, After: name.Token,
				Uploaded: name.Epoch, UploadedAt: r.shard.WallMillis()})
		})
	}
	d.submit(func() bool { return r.shard.Ports.Workers.Submit(e) })
}

// snapshotEncoder is the job that encodes a snapshot, which can have many megabytes.
type snapshotEncoder struct {
	state  *cluster.Metadata
	object []byte
	done   func()
}

func (e *snapshotEncoder) Run()  { e.object = e.state.AppendRemoteSnapshot(nil) }
func (e *snapshotEncoder) Done() { e.done() }

// deleteOlder deletes the snapshots that are older than the recorded one. Those under other tokens
// stay for a while: if this cluster is a clone, they belong to an original that has yet to notice.
func (d *round) deleteOlder() {
	r := d.control
	remote := r.service.state.Remote()
	if remote.Mode != cluster.RemoteActive || !r.ownsToken() {
		d.succeed()
		return
	}
	spared := 0
	if r.shard.Now < r.claimedAt+int64(r.shard.Options.Remote.PurgeDelay) {
		spared = predecessorsMax
	}
	var keys []string
	for i := len(d.own) - 1; i >= 0; i-- {
		switch name := d.own[i]; {
		case name.Epoch >= remote.Uploaded:
		case name.Token != r.token && spared > 0:
			spared--
		default:
			keys = append(keys, object.MetadataKey(d.clusterID, name))
		}
	}
	r.purge.start(r)
	d.deleteAll(keys, d.succeed)
}

func (d *round) succeed() {
	d.control.backoff = 0
	d.control.setProblem("")
	d.end()
}

// report ends a round that has failed. A command that was not committed is no fault of the bucket.
func (d *round) report(err error) {
	if !d.passed {
		d.control.loseSight()
	}
	rejection, rejected := err.(*proto.Error)
	if !rejected {
		d.control.setProblem(err.Error())
		rejection = proto.CodeStorageError.Errorf("cannot resume: %v", err)
	}
	d.control.respondToResume(rejection)
	d.retry()
}

// retry ends the round, and schedules the next one after a growing pause.
func (d *round) retry() {
	r := d.control
	longest := r.shard.Options.Remote.SnapshotInterval
	r.backoff = min(max(2*r.backoff, longest/10), longest)
	r.checkAt = r.shard.Now + int64(r.backoff)
	if r.uploadAt = max(r.uploadAt, r.checkAt); d.passed {
		r.checkAt = r.uploadAt // a round without an upload would hide that uploads fail
	}
	d.end()
}

func (d *round) end() {
	d.cancel()
	r := d.control
	r.round = nil
	r.publish()
	r.schedule()
}
