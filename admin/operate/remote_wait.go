package operate

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RemotePoll is the pause between the steps of a flush or a verification.
const RemotePoll = 250 * time.Millisecond

// RemoteProgress says how far a flush or a verification has come.
type RemoteProgress struct {
	Partitions int    `json:"partitions" doc:"The number of partitions that take part."`
	Pending    int    `json:"pending" doc:"The number of partitions that have not finished."`
	Done       bool   `json:"done"`
	Waiting    string `json:"waiting,omitempty" doc:"What the operation is waiting for, if that is more than its own work."`

	MissingObjects int      `json:"missing_objects,omitempty" doc:"Once done: the number of objects that are known to be missing from the bucket."`
	Warnings       []string `json:"warnings,omitempty" doc:"Once done: what the operation did not cover."`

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
func (p *RemoteProgress) waitFor(name partitionName, from *pulsemq.RemotePartition) {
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
func fencing(name partitionName, p *pulsemq.RemotePartition) error {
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
