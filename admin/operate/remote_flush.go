package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// RemoteFlush uploads restore points that cover everything stored before its first step.
type RemoteFlush struct {
	Topic string // "" for all tiered topics
	Wait  bool   // the caller will call Step until the flush is done

	// targets holds the index that each partition's restore point must reach. An index means the same
	// to every leader, so a flush survives an election.
	targets map[partitionName]uint64
	// asked is set while all partitions have a target.
	asked bool
	// epoch is the version of the metadata that must be in the bucket, or 0 until it is known.
	epoch uint64
}

const waitNeedsOperate = "waiting for a flush needs the operate permission on the cluster, to check that the topic's settings are in the bucket"

// Step starts the flush or checks on it. Call it until the progress is Done.
func (f *RemoteFlush) Step(ctx context.Context, a *pulsemq.Admin) (RemoteProgress, error) {
	nodes, err := remoteNodes(ctx, a)
	if err != nil {
		return RemoteProgress{}, err
	}
	// The progress of a topic that the caller can't see would be left out without an error.
	if f.Topic == "" && len(nodes) == 0 {
		return RemoteProgress{}, pulsemq.ErrNotAllowed.Errorf(
			"flushing all topics needs the operate and manage permissions on the cluster")
	}
	if f.Wait && len(nodes) == 0 {
		return RemoteProgress{}, pulsemq.ErrNotAllowed.Errorf(waitNeedsOperate)
	}
	topics, err := startOrDescribe(ctx, a, f.Topic, f.asked, a.FlushRemote)
	if err == nil && !f.asked { // the flush has made the controller check its snapshot
		nodes, err = remoteNodes(ctx, a)
	}
	if err == nil && f.Topic == "" {
		topics, err = withGroupsTopic(ctx, topics, a.DescribeRemote)
	}
	if err != nil {
		return RemoteProgress{}, err
	}
	progress, err := f.check(topics)
	if err != nil {
		return progress, err
	}
	if f.checkNodes(&progress, nodes); !progress.Done {
		return progress, nil
	}
	progress.warnOfMissing(topics)
	if f.Topic == "" {
		err = progress.warnOfUntiered(ctx, a, topics)
	}
	return progress, err
}

// withGroupsTopic adds the groups' topic to a list of all tiered topics. A node lists it only if it
// uploads one of its partitions, so it is absent while all their leaders are down or starting.
func withGroupsTopic(ctx context.Context, topics []pulsemq.RemoteTopic,
	describe func(context.Context, string, ...uint32) ([]pulsemq.RemoteTopic, error)) ([]pulsemq.RemoteTopic, error) {
	if len(topics) == 0 || slices.ContainsFunc(topics, func(t pulsemq.RemoteTopic) bool { return t.Name == core.GroupsTopic }) {
		return topics, nil
	}
	groups, err := describe(ctx, core.GroupsTopic)
	if errors.Is(err, pulsemq.ErrUnknownTopic) { // no group has been used yet
		return topics, nil
	}
	for _, t := range groups {
		for i := range t.Partitions {
			t.Partitions[i].Uploading = false // it has not been asked to flush
		}
	}
	return append(topics, groups...), err
}

func (f *RemoteFlush) check(topics []pulsemq.RemoteTopic) (progress RemoteProgress, _ error) {
	if f.targets == nil {
		f.targets = map[partitionName]uint64{}
	}
	flushed := !f.asked
	f.asked = true
	for _, t := range topics {
		for i := range t.Partitions {
			p, name := &t.Partitions[i], partitionName{t.Name, uint32(i)}
			// The groups' topic has no setting. It starts to upload when the mode becomes active.
			groups := t.Name == core.GroupsTopic && (f.Topic == "" || p.Err != nil)
			if !t.Enabled && !p.Uploading && !groups {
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
			if !known || !p.Uploading || !p.BucketUsable || p.RestorePointIndex < min(target, p.Index) {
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
// controller uploads. A flush is never done for a caller who may not see the nodes.
func (f *RemoteFlush) checkNodes(progress *RemoteProgress, nodes []report.Remote) {
	progress.Done = progress.Pending == 0
	controller := controllerOf(nodes)
	if controller != nil && f.epoch == 0 {
		for _, n := range nodes { // a deposed controller may not have the newest metadata
			f.epoch = max(f.epoch, n.Epoch)
		}
	}
	switch {
	case len(nodes) == 0:
		progress.Done = false
		progress.wait(false, waitNeedsOperate)
	case controller == nil:
		progress.Done = false
		progress.wait(true, "the cluster has no controller to upload the metadata")
	case controller.Problem != "":
		progress.Done = false
		progress.wait(true, "node %d cannot use the bucket: %s", controller.Node, controller.Problem)
	case controller.Epoch < f.epoch: // it has responded before a change, or is about to step down
		progress.Done = false
	case controller.Pending && controller.UploadedEpoch < f.epoch:
		progress.Done = false
	}
	// A node's own error is the best explanation of why its partitions are stuck.
	if i := slices.IndexFunc(nodes, func(n report.Remote) bool { return n.Problem != "" }); i >= 0 && progress.Trouble {
		progress.Waiting = fmt.Sprintf("node %d cannot use the bucket: %s", nodes[i].Node, nodes[i].Problem)
	}
}

// controllerOf returns the controller, or nil. If two nodes claim the role, the one with the newer
// metadata has it.
func controllerOf(nodes []report.Remote) (controller *report.Remote) {
	for i := range nodes {
		if n := &nodes[i]; n.Controller && (controller == nil || n.Epoch > controller.Epoch) {
			controller = n
		}
	}
	return controller
}

// warnOfMissing reports the objects that the leaders know to be missing.
func (p *RemoteProgress) warnOfMissing(topics []pulsemq.RemoteTopic) {
	var names []string
	for _, t := range topics {
		before := p.MissingObjects
		for i := range t.Partitions {
			p.MissingObjects += int(t.Partitions[i].MissingObjects)
		}
		if p.MissingObjects > before {
			names = append(names, t.Name)
		}
	}
	if names != nil {
		p.Warnings = append(p.Warnings, fmt.Sprintf("A restore would be incomplete, because the bucket is missing %s of %s.",
			words.Counted(p.MissingObjects, "object"), someTopics(names)))
	}
}

// warnOfUntiered reports the topics that a flush of all tiered topics has left out.
func (p *RemoteProgress) warnOfUntiered(ctx context.Context, a *pulsemq.Admin, flushed []pulsemq.RemoteTopic) error {
	tiered := map[string]bool{}
	for _, t := range flushed {
		tiered[t.Name] = t.Enabled
	}
	var names []string
	for t, err := range a.Topics(ctx) {
		if err != nil {
			return err
		}
		if !tiered[t.Name] && !Internal(t.Name) {
			names = append(names, t.Name)
		}
	}
	if names != nil {
		p.Warnings = append(p.Warnings, "These topics are not tiered, so a restore recreates them empty: "+
			someTopics(names)+".")
	}
	return nil
}

// topicsNamedMax limits the topics that a warning lists.
const topicsNamedMax = 10

func someTopics(names []string) string {
	if more := len(names) - topicsNamedMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:topicsNamedMax], ", "), more)
	}
	return strings.Join(names, ", ")
}
