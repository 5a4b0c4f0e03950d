package metadata_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// tieredNode returns a node that has a tiered topic and has uploaded its metadata.
func tieredNode(t *testing.T) *shardtest.Node {
	n := shardtest.New(t, 2)
	n.Create("tiered", 1, "remote.storage.enable", "true")
	pass(15*time.Second, n)
	wantState(t, n, port.RemoteActive, true)
	return n
}

// pass lets time go by on the nodes, in steps that are shorter than the shortest interval.
func pass(d time.Duration, nodes ...*shardtest.Node) {
	step := time.Second
	if d > 10*time.Minute {
		step = 30 * time.Second
	}
	for ; d > 0; d -= step {
		for _, n := range nodes {
			n.Clock.Advance(step)
			n.RunUntilIdle()
		}
	}
}

func status(n *shardtest.Node) *port.RemoteStatus { return n.Metadata().RemoteStatus() }

func wantState(t *testing.T, n *shardtest.Node, mode cluster.RemoteMode, usable bool) {
	t.Helper()
	for i, m := range n.Machines {
		if m.RemoteMode() != mode || m.BucketUsable() != usable {
			t.Fatalf("shard %d: mode %v and usable %v, want %v and %v; the status is %+v", i, m.RemoteMode(),
				m.BucketUsable(), mode, usable, status(n))
		}
	}
}

func snapshots(n *shardtest.Node) []string {
	return n.Bucket.Store.Keys(object.MetadataPrefix(n.View.ClusterID()))
}

// newestSnapshot parses the snapshot that a restore would use.
func newestSnapshot(t *testing.T, n *shardtest.Node) *cluster.Metadata {
	t.Helper()
	keys := snapshots(n)
	key := keys[len(keys)-1]
	b, _ := n.Bucket.Store.Object(key)
	s, err := cluster.ParseRemoteSnapshot(b, cluster.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if want := object.MetadataKey(s.ClusterID, object.MetadataName{Epoch: s.State.Epoch(), Token: s.Token}); key != want {
		t.Fatalf("the snapshot under %s belongs under %s", key, want)
	}
	return s.State
}

func isSnapshot(op *core.BucketOp, kind core.BucketOpKind) bool {
	return op.Kind == kind && strings.Contains(op.Key, "/metadata/")
}

func restart(n *shardtest.Node) {
	n.Stop()
	n.Restart(n.Disks[0].Dir.FS.Kill(1))
}

func resume(n *shardtest.Node) *proto.Error {
	return n.Admin(&proto.AlterRemoteRequest{Action: proto.RemoteActionResume}).Err
}

func TestUntieredBrokerLeavesTheBucketAlone(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Create("plain", 2)
	n.Admin(&proto.DeleteTopicRequest{Name: "plain"})
	if err := resume(n); err != nil {
		t.Error(err)
	}
	pass(2*time.Hour, n)
	restart(n)
	wantState(t, n, port.RemoteUnused, false)
	if tokens := n.Service().State().Remote().Tokens; len(tokens) != 0 || n.Bucket.Nonces != 0 ||
		slices.Max(n.Bucket.Requests[:]) != 0 || n.Timers() != 0 {
		t.Errorf("tokens %v, requests %v and %d timers, want none", tokens, n.Bucket.Requests, n.Timers())
	}
}

func TestModeIsActiveOnlyAfterTheFirstUpload(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if op.Kind == core.BucketPut {
			return core.ErrBucketDenied
		}
		return nil
	}
	n.Create("tiered", 1, "remote.storage.enable", "true")
	for range 90 {
		pass(time.Second, n)
		wantState(t, n, port.RemoteUnused, false)
		if s := status(n); s.Problem != core.ErrBucketDenied.Error() || !s.Pending {
			t.Fatalf("the status is %+v, want the bucket's error", s)
		}
	}
	n.Bucket.Fail = nil
	pass(11*time.Second, n)
	wantState(t, n, port.RemoteActive, true)
	if s := status(n); s.Problem != "" || s.Pending || len(s.Tokens) != 1 ||
		newestSnapshot(t, n).View().TopicByName("tiered") == nil {
		t.Errorf("the status is %+v, want one token and a snapshot with the topic", s)
	}
}

func TestMetadataIsUploadedEveryTenSecondsAtMost(t *testing.T) {
	n := tieredNode(t)
	puts := 0
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if isSnapshot(op, core.BucketPut) {
			puts++
		}
		return nil
	}
	for i := range 100 {
		n.Create(fmt.Sprint("t", i), 1)
		pass(time.Second, n)
		if old := fmt.Sprint("t", i-11); i >= 11 && newestSnapshot(t, n).View().TopicByName(old) == nil {
			t.Fatalf("%s is not in the bucket after 11 s", old)
		}
	}
	if puts > 11 {
		t.Errorf("%d uploads in 100 s, want at most 11", puts)
	}
}

func TestIdleClusterOnlyListsFourTimesAnHour(t *testing.T) {
	n := tieredNode(t)
	pass(5*time.Minute, n)
	epoch := n.Service().State().Epoch()
	clear(n.Bucket.Requests[:])
	pass(45*time.Minute, n)
	if shardtest.Clustered() && n.Service().State().Epoch() == epoch {
		t.Fatal("the node has not renewed its token")
	}
	wantState(t, n, port.RemoteActive, true)
	if r := n.Bucket.Requests; r[core.BucketList] != 3 || r[core.BucketPut]+r[core.BucketGet]+r[core.BucketDelete] > 0 ||
		status(n).Pending {
		t.Errorf("the requests of 45 minutes are %v, want 3 lists; the status is %+v", r, status(n))
	}

	// A node that uses the bucket checks it within a minute.
	n.Bucket.Store = &mem.Store{}
	n.Metadata().Ports.RemoteStatus.Used.Store(true)
	pass(61*time.Second, n)
	wantState(t, n, port.RemoteActive, false)
}

func TestSnapshotsStayForAnHourAndThreeForever(t *testing.T) {
	n := tieredNode(t)
	withTopic := snapshots(n)[len(snapshots(n))-1]
	deleteTopic(t, n, "tiered")
	for i := range 5 {
		n.Create(fmt.Sprint("t", i), 1)
		pass(11*time.Second, n)
	}
	all := snapshots(n)
	if pass(58*time.Minute, n); !exists(n, withTopic) {
		t.Fatal("the last snapshot with the deleted topic is gone before its objects are")
	}
	if pass(20*time.Minute, n); len(all) < 6 || !slices.Equal(snapshots(n), all[len(all)-3:]) {
		t.Errorf("of %v, the bucket has kept %v, want the last three", all, snapshots(n))
	}
}

func TestCorruptSnapshotIsReplaced(t *testing.T) {
	flip := func(b []byte) []byte { return append([]byte{b[0] ^ 1}, b[1:]...) }
	for name, c := range map[string]struct {
		corrupt func([]byte) []byte
		notice  func(*shardtest.Node)
	}{
		"by its size":  {func([]byte) []byte { return nil }, func(n *shardtest.Node) { pass(16*time.Minute, n) }},
		"within a day": {flip, func(n *shardtest.Node) { pass(core.Day+16*time.Minute, n) }},
		"by a flush": {flip, func(n *shardtest.Node) {
			if n.Admin(proto.RemoteActionFlush); !status(n).Pending || !strings.Contains(status(n).Problem, "corrupt") {
				n.T.Fatalf("the status is %+v, want a corrupt snapshot", status(n))
			}
			pass(11*time.Second, n)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := tieredNode(t)
			key := snapshots(n)[len(snapshots(n))-1]
			b, _ := n.Bucket.Store.Object(key)
			n.Bucket.Store.Put(key, c.corrupt(b))
			c.notice(n)
			if s := status(n); exists(n, key) || s.Pending || s.Problem != "" ||
				newestSnapshot(t, n).View().TopicByName("tiered") == nil {
				t.Errorf("%s was corrupt, the bucket has %v, and the status is %+v", key, snapshots(n), s)
			}
		})
	}
}

func TestUploadCountsOnlyIfItCanBeReadBack(t *testing.T) {
	n := tieredNode(t)
	uploaded := status(n).Uploaded
	n.Bucket.Fail = func(op *core.BucketOp) error {
		if isSnapshot(op, core.BucketGet) {
			n.Bucket.Store.Put(op.Key, make([]byte, op.DataBytes()))
		}
		return nil
	}
	n.Create("later", 1)
	if pass(time.Minute, n); status(n).Uploaded != uploaded || !strings.Contains(status(n).Problem, "corrupt") {
		t.Fatalf("the status is %+v, want a corrupt upload", status(n))
	}
	n.Bucket.Fail = nil
	if pass(11*time.Second, n); status(n).Pending || newestSnapshot(t, n).View().TopicByName("later") == nil {
		t.Errorf("the status is %+v, want an intact upload", status(n))
	}
}

func TestWrongBucketIsUnavailableUntilResumed(t *testing.T) {
	for _, name := range []string{"empty", "old copy"} {
		t.Run(name, func(t *testing.T) {
			n := tieredNode(t)
			right, wrong := n.Bucket.Store, &mem.Store{}
			if name == "old copy" {
				b, _ := right.Object(snapshots(n)[0])
				wrong.Put(snapshots(n)[0], b)
			}
			n.Create("newer", 1)
			pass(11*time.Second, n)
			wantUntouched := func() {
				t.Helper()
				before := wrong.Keys("")
				pass(2*time.Hour, n)
				wantState(t, n, port.RemoteActive, false)
				if !slices.Equal(before, wrong.Keys("")) || !strings.Contains(status(n).Problem, "remote.url") {
					t.Fatalf("the wrong bucket has %v, and the problem is %q", wrong.Keys(""), status(n).Problem)
				}
			}
			n.Bucket.Store = wrong
			n.Create("unprotected", 1)
			wantUntouched()
			restart(n)
			wantUntouched()

			n.Bucket.Store = right
			pass(11*time.Second, n)
			wantState(t, n, port.RemoteActive, true)

			// A resume that has failed must not take effect later.
			n.Bucket.Store = wrong
			n.Bucket.Fail = func(*core.BucketOp) error { return mem.ErrTimeout }
			shardtest.WantCode(t, resume(n), proto.CodeStorageError)
			n.Bucket.Fail = nil
			wantUntouched()

			if err := resume(n); err != nil {
				t.Fatal(err)
			}
			wantState(t, n, port.RemoteActive, true)
			if newestSnapshot(t, n).View().TopicByName("unprotected") == nil || status(n).Resumed == 0 {
				t.Errorf("the resumed cluster has the status %+v, and no current snapshot", status(n))
			}
		})
	}
}

func TestBucketCheckExpires(t *testing.T) {
	n := tieredNode(t)
	n.Bucket.Hold = func(*core.BucketOp) bool { return true }
	n.Clock.Advance(time.Hour) // the process was suspended
	n.RunUntilIdle()
	wantState(t, n, port.RemoteActive, false)
	n.Bucket.Hold = nil
	n.RunUntilIdle()
	wantState(t, n, port.RemoteActive, true)
}

func TestFullRequestQueueOnlyDelaysTheUpload(t *testing.T) {
	n := tieredNode(t)
	n.Bucket.Full = true
	n.Create("later", 1)
	pass(30*time.Second, n)
	n.Bucket.Full = false
	pass(time.Second, n)
	if newestSnapshot(t, n).View().TopicByName("later") == nil || status(n).Problem != "" {
		t.Errorf("the topic was not uploaded; the status is %+v", status(n))
	}
}

func TestRestartsAndLatePutsNeverFence(t *testing.T) {
	n := tieredNode(t)
	n.Bucket.Store.Put(object.MetadataPrefix(n.View.ClusterID())+".DS_Store", nil)
	var late []func()
	n.Bucket.Hold = func(op *core.BucketOp) bool { return isSnapshot(op, core.BucketPut) }
	for range 70 { // enough to forget the token of the only snapshot
		restart(n)
		pass(time.Second, n)
		for _, r := range n.Bucket.Pending {
			late = append(late, r.Effect())
		}
		wantState(t, n, port.RemoteActive, true)
	}
	if len(late) != 70 {
		t.Fatalf("%d uploads were held back, want 70", len(late))
	}
	n.Bucket.Hold = nil
	restart(n)
	for _, effect := range late {
		effect()
	}
	pass(2*time.Hour, n)
	wantState(t, n, port.RemoteActive, true)
	if keys := snapshots(n); len(keys) != 4 {
		t.Errorf("the bucket has %v, want three snapshots and the stray file", keys)
	}
}

func TestBrokerDefaultTiersNewTopics(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Groups()
	n.Defaults.Remote.Enabled = true
	restart(n) // a cluster was bootstrapped without this default
	pass(time.Minute, n)
	wantState(t, n, port.RemoteUnused, false)
	n.Create("t", 1)
	pass(time.Second, n)
	wantState(t, n, port.RemoteActive, true)
	if !newestSnapshot(t, n).View().TopicByName("t").Config.Remote.Enabled {
		t.Error("a restore without the broker's configuration would not tier the topic")
	}
}
