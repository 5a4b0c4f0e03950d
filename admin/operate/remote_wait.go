package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RemotePoll is the pause between the steps of a flush or a verification.
const RemotePoll = 250 * time.Millisecond

// remotePartitionName identifies a partition during a flush or a verification.
type remotePartitionName struct {
	topic  string
	number uint32
}

func (n remotePartitionName) String() string {
	return fmt.Sprintf("topic %s partition %d", n.topic, n.number)
}

// RemoteProgress says how far a flush or a verification has come.
type RemoteProgress struct {
	Partitions int    `json:"partitions" doc:"The number of partitions that take part."`
	Pending    int    `json:"pending" doc:"The number of partitions that have not finished."`
	Done       bool   `json:"done"`
	Waiting    string `json:"waiting,omitempty" doc:"What the operation is waiting for, if that is more than its own work."`
	// Trouble is set if Waiting is a failure, which may not go away by itself.
	Trouble bool `json:"-"`
}

// wait records a reason for waiting. The first failure takes precedence.
func (p *RemoteProgress) wait(trouble bool, format string, args ...any) {
	if p.Waiting == "" || trouble && !p.Trouble {
		p.Waiting, p.Trouble = fmt.Sprintf(format, args...), trouble
	}
}

// waitFor counts a partition as pending.
func (p *RemoteProgress) waitFor(name remotePartitionName, from *pulsemq.RemotePartition) {
	p.Pending++
	switch {
	case from.Err != nil:
		p.wait(true, "%v: %s", name, failureText(from.Err))
	case from.LastError != "":
		p.wait(true, "%v: %s", name, from.LastError)
	case from.Mode == report.RemoteActive && !from.BucketUsable:
		p.wait(true, "%v: node %d cannot use the bucket", name, from.Leader)
	case from.BlockingTransaction != "":
		p.wait(false, "%v: the open transaction %q blocks the restore point", name, from.BlockingTransaction)
	}
}

// fencing returns an error if a partition cannot make progress until an operator resumes it.
func fencing(name remotePartitionName, p *pulsemq.RemotePartition) error {
	switch {
	case p.Mode == report.RemoteFenced:
		return pulsemq.ErrInvalidRequest.Errorf("the cluster is fenced; for the next steps, run pulsectl remote resume")
	case p.FencedBy != "":
		return pulsemq.ErrInvalidRequest.Errorf("%v is fenced; for the next steps, run pulsectl remote resume %s",
			name, name.topic)
	}
	return nil
}

// startOrDescribe starts an operation, unless all partitions have been asked to already.
func startOrDescribe(ctx context.Context, a *pulsemq.Admin, topic string, asked bool,
	start func(context.Context, string) ([]pulsemq.RemoteTopic, error)) ([]pulsemq.RemoteTopic, error) {
	if asked {
		return a.DescribeRemote(ctx, topic)
	}
	return start(ctx, topic)
}

func notTiered(topic string) error {
	if topic == "" {
		return pulsemq.ErrInvalidRequest.Errorf("no topic is tiered; set remote.storage.enable=true on a topic first")
	}
	return pulsemq.ErrInvalidRequest.Errorf("topic %s is not tiered; set remote.storage.enable=true on it first", topic)
}

// RemoteFlush uploads restore points that cover everything stored before its first step.
type RemoteFlush struct {
	Topic string // "" for all tiered topics

	// targets holds the index that each partition's restore point must reach. An index means the same
	// to every leader, so a flush survives an election.
	targets map[remotePartitionName]uint64
	// asked is set while all partitions have a target.
	asked bool
	// epoch is the version of the metadata that must be in the bucket, or 0 until it is known.
	epoch uint64
}

// Step starts the flush or checks on it. Call it until the progress is Done.
func (f *RemoteFlush) Step(ctx context.Context, a *pulsemq.Admin) (RemoteProgress, error) {
	topics, err := startOrDescribe(ctx, a, f.Topic, f.asked, a.FlushRemote)
	if err != nil {
		return RemoteProgress{}, err
	}
	progress, err := f.check(topics)
	if err != nil {
		return progress, err
	}
	nodes, err := remoteNodes(ctx, a)
	f.checkNodes(&progress, nodes)
	return progress, err
}

func (f *RemoteFlush) check(topics []pulsemq.RemoteTopic) (progress RemoteProgress, _ error) {
	if f.targets == nil {
		f.targets = map[remotePartitionName]uint64{}
	}
	flushed := !f.asked
	f.asked = true
	for _, t := range topics {
		for i := range t.Partitions {
			p, name := &t.Partitions[i], remotePartitionName{t.Name, uint32(i)}
			// Nothing is uploaded until the controller has made the mode active.
			if !t.Enabled && !p.Uploading && (p.Err == nil || !Internal(t.Name)) {
				continue
			}
			if err := fencing(name, p); err != nil {
				return progress, err
			}
			progress.Partitions++
			target, known := f.targets[name]
			if !known && flushed && p.Err == nil && p.Uploading {
				target, known = p.Index, true
				f.targets[name] = target
			}
			f.asked = f.asked && known
			// A new leader's log may end before the target, if the last entries were never committed.
			// An empty log has index 0, and needs no restore point.
			// An earlier restore point proves nothing while its leader cannot see the bucket.
			if !known || p.Err != nil || !p.BucketUsable || p.RestorePointIndex < min(target, p.Index) {
				progress.waitFor(name, p)
			}
		}
	}
	if progress.Partitions == 0 {
		return progress, notTiered(f.Topic)
	}
	return progress, nil
}

// checkNodes decides whether the flush is done. A restore also needs the metadata, which only the
// controller uploads. Callers who may not see the nodes cannot wait for that.
func (f *RemoteFlush) checkNodes(progress *RemoteProgress, nodes []report.Remote) {
	progress.Done = progress.Pending == 0
	if i := slices.IndexFunc(nodes, func(n report.Remote) bool { return n.Controller }); i >= 0 {
		controller := &nodes[i]
		f.epoch = cmp.Or(f.epoch, controller.Epoch)
		if controller.Pending && controller.UploadedEpoch < f.epoch {
			progress.Done = false
			if controller.Problem != "" {
				progress.wait(true, "node %d cannot use the bucket: %s", controller.Node, controller.Problem)
			}
		}
	} else if len(nodes) > 0 {
		progress.Done = false
		progress.wait(true, "the cluster has no controller to upload the metadata")
	}
	// A node's own error is the best explanation of why its partitions are stuck.
	if i := slices.IndexFunc(nodes, func(n report.Remote) bool { return n.Problem != "" }); i >= 0 && progress.Trouble {
		progress.Waiting = fmt.Sprintf("node %d cannot use the bucket: %s", nodes[i].Node, nodes[i].Problem)
	}
}

// RemoteVerification compares a topic's objects with the bucket.
type RemoteVerification struct {
	Topic string

	// epochs holds the leader epoch in which each partition was asked. A new leader is asked again.
	epochs map[remotePartitionName]int32
	asked  bool
}

// Step starts the verification or checks on it. Call it until the progress is Done. [GetRemoteStatus]
// then has the results.
func (v *RemoteVerification) Step(ctx context.Context, a *pulsemq.Admin) (RemoteProgress, error) {
	if v.Topic == "" {
		return RemoteProgress{}, Inputf("the topic's name is empty")
	}
	topics, err := startOrDescribe(ctx, a, v.Topic, v.asked, a.VerifyRemote)
	if err != nil {
		return RemoteProgress{}, err
	}
	return v.check(topics)
}

func (v *RemoteVerification) check(topics []pulsemq.RemoteTopic) (progress RemoteProgress, failed error) {
	if v.epochs == nil {
		v.epochs = map[remotePartitionName]int32{}
	}
	started := !v.asked
	v.asked = true
	for _, t := range topics {
		for i := range t.Partitions {
			p, name := &t.Partitions[i], remotePartitionName{t.Name, uint32(i)}
			if !t.Enabled && !p.Uploading && p.RemoteBytes == 0 && p.Err == nil {
				continue
			}
			if err := fencing(name, p); err != nil {
				return progress, err
			}
			progress.Partitions++
			if started && p.Err == nil {
				v.epochs[name] = p.LeaderEpoch
			}
			epoch, known := v.epochs[name]
			known = known && p.Err == nil && epoch == p.LeaderEpoch
			v.asked = v.asked && known
			switch {
			case !known || p.Verifying:
				progress.waitFor(name, p)
			case p.VerifyError != "" && p.MissingObjects == 0 && failed == nil:
				failed = pulsemq.ErrStorageError.Errorf("cannot verify %v: %s", name, p.VerifyError)
			}
		}
	}
	if progress.Partitions == 0 {
		return progress, notTiered(v.Topic)
	}
	if progress.Done = progress.Pending == 0; !progress.Done {
		return progress, nil
	}
	return progress, failed
}
