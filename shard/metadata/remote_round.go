package metadata

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// listedMax limits the cluster's own keys that a round remembers, and the foreign ones. A later
	// round deals with the rest.
	listedMax = core.BucketListMax

	// foreignShownMax limits the foreign keys in the status.
	foreignShownMax = 16
)

var (
	errNoBucket = errors.New("the cluster has tiered storage, but this node has no remote.url: set it as on the other nodes, and restart the node")

	errNotController = proto.CodeNotLeader.Errorf("this node is not the controller; try again")
)

// round is one check of the cluster's snapshots in the bucket. On the controller, it continues with
// whatever the check has shown to be necessary:
//
//	list ─> claim a token ─> upload ─> read back ─> record the upload ─> delete older snapshots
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

	recheck bool // an operator has asked for this round

	own        []object.MetadataName // ascending
	newest     uint64                // the highest epoch among the cluster's own keys, or 0
	storedSize int64                 // the listed size of the controller's newest snapshot
	foreign    []string              // snapshots of other clusters, and markers of restores
	holds      []port.Hold           // one for each restore that has not been released
	restored   bool                  // the list has a marker
	passed     bool                  // the check has passed on the controller, and the round has continued
}

func (r *remoteControl) startRound() {
	state := r.service.state
	d := &round{control: r, clusterID: state.ClusterID(), startedAt: r.shard.Now,
		expected: state.Remote().Uploaded, recheck: r.recheck}
	d.bucketJob = bucketJob{shard: r.shard, failed: d.report, mayDelete: d.stillController}
	r.round, r.recheck = d, false
	r.shard.Ports.RemoteStatus.Used.Store(false)
	if r.shard.Ports.Bucket == nil {
		d.fail(errNoBucket)
		return
	}
	d.list(object.MetadataPrefix(d.clusterID), false, d.classify, d.decide)
}

// classify sorts listed keys into own and foreign ones. It ignores keys that no cluster has written.
func (d *round) classify(keys []core.BucketKey, next func()) {
	r := d.control
	for _, k := range keys {
		name, isSnapshot := object.ParseMetadataKey(d.clusterID, k.Key)
		isMarker := object.IsRestoredKey(d.clusterID, k.Key)
		if d.restored = d.restored || isMarker; k.Key == r.stored.key {
			d.storedSize = k.Size
		}
		switch holder, isHold := object.ParseHoldMarkerKey(d.clusterID, k.Key); {
		case isHold:
			d.holds = append(d.holds, port.Hold{Holder: holder, Since: k.Modified})
		case isSnapshot && r.service.state.OwnsSnapshot(name.Epoch, name.Token):
			if d.newest = max(d.newest, name.Epoch); len(d.own) < listedMax {
				d.own = append(d.own, name)
			}
		case (isSnapshot || isMarker) && len(d.foreign) < listedMax:
			d.foreign = append(d.foreign, k.Key)
		}
	}
	next()
}

// decide acts on a complete list.
func (d *round) decide() {
	r := d.control
	fenced := r.service.state.Remote().Mode == cluster.RemoteFenced
	r.status.Foreign = d.foreign[:min(len(d.foreign), foreignShownMax)]
	d.judgeOwner()
	foreign, missing := len(d.foreign) > 0, d.newest < d.expected
	switch {
	case r.resume != nil && (fenced || missing && !foreign):
		d.resume()
	case missing && !foreign:
		d.fail(d.missingError())
	case fenced || r.status.FenceReason == "":
		r.respondToResume(nil) // there is nothing to resume
		d.maintain()
	case r.term != 0:
		d.fence()
	case d.restored:
		d.fail(errRestored)
	case foreign:
		d.awaitMetadata()
	default:
		d.awaitAdoption()
	}
}

func (d *round) missingError() error {
	found := "has no metadata snapshot of cluster " + d.clusterID
	if d.newest > 0 {
		found = fmt.Sprintf("has only an old metadata snapshot of cluster %s (epoch %d, but %d was uploaded)",
			d.clusterID, d.newest, d.expected)
	}
	return fmt.Errorf("the bucket %s: check that remote.url is the same on every node, and that its directory is mounted; only if the bucket was lost, see pulsectl remote resume", found)
}

// awaitMetadata handles unknown keys on a node that is not the controller. Its metadata is usually
// just a moment behind, so it tries again for a while. Only the controller fences.
func (d *round) awaitMetadata() {
	r := d.control
	if !r.seenRecently() && r.backoff == r.shard.Options.Remote.SnapshotInterval {
		d.fail(fmt.Errorf("the bucket has the snapshot %s, which this node does not know: check that remote.url is the same on every node, and that the node can reach the controller",
			d.foreign[0]))
		return
	}
	d.retry()
}

// fence stops the cluster. If it may be the original, it uploads a snapshot that the other cluster will
// find foreign in turn.
func (d *round) fence() {
	r := d.control
	r.loseSight()
	r.purge.reset()
	d.addToken(cluster.RemoteFence, func() {
		r.respondToResume(proto.CodeInvalidRequest.Errorf(
			"the cluster has just been fenced: run pulsectl remote resume again to see why"))
		if !r.ownership.warnsOther {
			d.succeed()
			return
		}
		d.upload(cluster.RemoteRecord, nil, d.succeed)
	})
}

// maintain uploads the metadata if that is due, and deletes what is no longer needed.
func (d *round) maintain() {
	r := d.control
	if d.newest > 0 && len(d.foreign) == 0 {
		r.sight(d.startedAt)
		r.offerIfOverdue()
	}
	if d.noteHolds(); r.term == 0 {
		d.succeed()
		return
	}
	d.passed = true
	if !r.uploadNeeded() || r.shard.Now < r.uploadAt {
		d.checkStored(d.deleteOlder)
		return
	}
	// Each snapshot has its own token, so that an old copy can't mistake later ones for its own.
	upload := func() { d.upload(cluster.RemoteRecord, nil, d.deleteOlder) }
	if remote := r.service.state.Remote(); r.ownsToken() && remote.Uploaded < remote.Newest().Epoch {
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
	newest := r.service.state.Remote().Newest().Token
	if r.ownsToken() {
		r.previous = newest
	}
	r.token = max(1, r.shard.Ports.Nonce())
	d.commit(&cluster.RemoteSet{Action: action, After: newest, Token: r.token}, next)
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
		if d.passed && d.control.awaitsUpload() {
			d.control.handover.failedAfter = d.expected
		}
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
