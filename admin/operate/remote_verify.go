package operate

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RemoteVerification compares a topic's objects with the bucket.
type RemoteVerification struct {
	Topic string

	// epochs holds the leader epoch in which each partition was asked. A new leader is asked again.
	epochs map[partitionName]int32
	asked  bool
	topics []pulsemq.RemoteTopic // as of the last step
}

// Step starts the verification or checks on it. Call it until the progress is Done.
// [RemoteVerification.Status] then has the results.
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

// Status returns the topic's status as of the last step. A later one could come from a new leader,
// which doesn't know the results.
func (v *RemoteVerification) Status(ctx context.Context, a *pulsemq.Admin) (RemoteStatus, error) {
	nodes, err := remoteNodes(ctx, a)
	return remoteStatusOf(nodes, v.topics, true), err
}

func (v *RemoteVerification) check(topics []pulsemq.RemoteTopic) (progress RemoteProgress, failed error) {
	if v.epochs == nil {
		v.epochs = map[partitionName]int32{}
	}
	started, missing := !v.asked, 0
	v.asked, v.topics = true, topics
	for _, t := range topics {
		for i := range t.Partitions {
			p, name := &t.Partitions[i], partitionName{t.Name, uint32(i)}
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
			// A single broker that restarts forgets the request, but may keep its epoch.
			forgotten := !p.Verifying && p.VerifiedMs <= 0 && p.VerifyError == ""
			known = known && p.Err == nil && epoch == p.LeaderEpoch && !forgotten
			v.asked = v.asked && known
			missing += int(p.MissingObjects)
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
	progress.MissingObjects = missing
	return progress, failed
}
