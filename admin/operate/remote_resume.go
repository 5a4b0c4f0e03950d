package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RemoteResume is what resuming a fenced cluster or topic does, or would do.
type RemoteResume struct {
	Topic    string        `json:"topic,omitempty" doc:"Absent for the cluster."`
	Fences   []RemoteFence `json:"fences" doc:"What is fenced. If it is empty, there is nothing to resume."`
	Warning  string        `json:"warning,omitempty" doc:"What resuming can destroy, and what to check first."`
	Executed bool          `json:"executed"`

	NeedsForce bool `json:"needs_force,omitempty" doc:"True if resuming can lose messages, and is rejected without force."`
}

// RemoteFence is a cluster or partition that has stopped uploading.
type RemoteFence struct {
	Topic     string   `json:"topic,omitempty" doc:"Absent for the cluster."`
	Partition *uint32  `json:"partition,omitempty"`
	Keys      []string `json:"keys,omitempty" doc:"The foreign keys in the bucket, as far as they are known."`
	Problem   string   `json:"problem,omitempty" doc:"Why the controller cannot use the bucket."`
}

const resumeClusterWarning = `Another cluster with this cluster's ID has written to the same bucket. It is usually a
clone of this cluster's disks, or this cluster was started from an old copy of its disks.

Resuming declares this cluster the owner. It deletes the other cluster's metadata from the
bucket, and later every object that this cluster does not need. Messages that only the other
cluster has uploaded are then lost permanently.

First make sure that this is the cluster to keep, and that the other one is stopped or has
its own remote.url. Never resume a clone or an old copy while you still need the original's
data.`

const resumeCopyWarning = `This cluster was started from a copy of its data directory, so the original may still
need the objects in the bucket.

Resuming declares this cluster the owner. Do that if you have moved the cluster to new disks,
and will never start the old ones again. Never resume a copy that you made for a test.`

const resumeRestoredWarning = `This cluster has been restored elsewhere, and the restored cluster reads its objects.

Resuming lets this cluster delete them again, and the restored cluster then loses messages
permanently. Resume only if the restore was a rehearsal, or if you have given it up.`

const resumeEmptyWarning = `The controller cannot use the bucket. If the cause is temporary, such as an outage, a wrong
remote.url or a file system that is not mounted, fix it. Uploads then continue automatically.

Resume only if the bucket was lost. Its objects are not missing just because this node can't
see them. Check remote.url for typos first: the cluster continues in that bucket even if it
is empty. Offloaded messages whose objects are not there cannot be read.`

const resumeTopicWarning = `The bucket has a restore point that is ahead of the partition's log. The log has lost
entries, for example in an unclean election or because the broker was started from an old
copy of its disk.

Resuming deletes that restore point, and later every object that only it refers to. Messages
that the bucket has and the log lacks are then lost permanently.

To save them, first restore the bucket to a separate broker with pulsemq remote restore, and
copy the messages from there.`

// ResumeRemote finds what is fenced in a topic, or whether the cluster is fenced if topic is "". With
// execute, it asks the broker to resume. The partitions are resumed once [GetRemoteStatus] no longer
// shows them as fenced. Resuming the cluster needs force if it would take the bucket from another
// cluster, or continue in a bucket that lacks the cluster's data.
func ResumeRemote(ctx context.Context, a *pulsemq.Admin, topic string, execute, force bool) (RemoteResume, error) {
	s, err := GetRemoteStatus(ctx, a, topic)
	if err != nil {
		return RemoteResume{}, err
	}
	if topic == "" && len(s.Nodes) == 0 {
		return RemoteResume{}, pulsemq.ErrNotAllowed.Errorf(
			"resuming the cluster needs the operate and manage permissions on the cluster")
	}
	r, err := s.resumePlan(topic)
	if err != nil || !execute || len(r.Fences) == 0 {
		return r, err
	}
	if r.NeedsForce && !force {
		cause := "the controller cannot use the bucket"
		if s.Mode == report.RemoteFenced {
			cause = s.fenceCause()
		}
		return r, pulsemq.ErrInvalidRequest.Errorf(
			"resuming can lose messages, because %s: read the warning of pulsectl remote resume, and add --force if you are sure", cause)
	}
	topics, err := a.ResumeRemote(ctx, topic)
	r.Executed = err == nil
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Err != nil && err == nil {
				err = fmt.Errorf("cannot resume %v: %w", partitionName{t.Name, p.Partition}, p.Err)
			}
		}
	}
	return r, err
}

func (s *RemoteStatus) resumePlan(topic string) (RemoteResume, error) {
	r := RemoteResume{Topic: topic, Fences: []RemoteFence{}}
	controller := cmp.Or(controllerOf(s.Nodes), &report.Remote{})
	cluster := []RemoteFence{{Keys: controller.Foreign, Problem: controller.Problem}}
	switch fenced := s.Mode == report.RemoteFenced; {
	case fenced && topic != "":
		return r, pulsemq.ErrInvalidRequest.Errorf("the whole cluster is fenced; resume it first, without naming a topic")
	case topic == "" && controller.Problem != "" && len(controller.Foreign) == 0:
		return RemoteResume{Fences: cluster, Warning: resumeEmptyWarning, NeedsForce: true}, nil
	case fenced && controller.FenceReason == report.FencedAsCopy:
		return RemoteResume{Fences: cluster, Warning: resumeCopyWarning}, nil
	case fenced && controller.FenceReason == report.FencedByRestore:
		return RemoteResume{Fences: cluster, Warning: resumeRestoredWarning, NeedsForce: true}, nil
	case fenced:
		return RemoteResume{Fences: cluster, Warning: resumeClusterWarning, NeedsForce: true}, nil
	case topic == "" && s.Mode == report.RemoteActive && !controller.Controller:
		return r, pulsemq.ErrNotLeader.Errorf("cannot find out whether the cluster is fenced, because no controller has responded")
	}
	for _, t := range s.Topics {
		if topic == "" && t.State == RemoteFenced {
			return r, pulsemq.ErrInvalidRequest.Errorf("the cluster is not fenced, but topic %s is; name the topic to resume it",
				t.Topic)
		}
		for _, p := range t.Partitions {
			if p.FencedBy != "" {
				r.Fences = append(r.Fences, RemoteFence{Topic: t.Topic, Partition: &p.Partition, Keys: []string{p.FencedBy}})
				r.Warning = resumeTopicWarning
			}
		}
	}
	if len(r.Fences) == 0 {
		return r, s.unknownFence()
	}
	return r, nil
}

// unknownFence returns an error if a partition of the requested topic has not said whether it is fenced.
func (s *RemoteStatus) unknownFence() error {
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			if p.Error != "" {
				return pulsemq.ErrPartitionUnavailable.Errorf("cannot find out whether %v is fenced: %s",
					partitionName{t.Topic, p.Partition}, p.Error)
			}
		}
	}
	return nil
}

// StillFenced reports whether a topic has a fenced partition, or whether the cluster is fenced if topic
// is "". It fails if a partition of the topic is unavailable.
func StillFenced(ctx context.Context, a *pulsemq.Admin, topic string) (bool, error) {
	s, err := GetRemoteStatus(ctx, a, topic)
	if err == nil {
		err = s.unknownFence()
	}
	return s.Mode == report.RemoteFenced ||
		topic != "" && slices.ContainsFunc(s.Topics, func(t RemoteTopic) bool { return t.State == RemoteFenced }), err
}
