package jobstate

import (
	"context"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// importRangesMax limits the ranges in one request.
const importRangesMax = 512

// PieceBytesMax limits the part of a large value that one request carries.
const PieceBytesMax = 512 << 10

// Partition is a partition in either cluster.
type Partition struct {
	Number uint32
	// Call sends a request to the partition's leader, as pulsemq.Admin.CallLeader does.
	Call func(ctx context.Context, request func(pulsemq.TopicID) proto.Message, response proto.Message) error
}

// Native returns a partition that is reached through the native protocol, with a timeout for each request.
func Native(admin *pulsemq.Admin, topic string, number uint32, timeout time.Duration) Partition {
	return Partition{number, func(ctx context.Context, request func(pulsemq.TopicID) proto.Message, response proto.Message) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return admin.CallLeader(ctx, topic, number, request, response)
	}}
}

// Export returns a group's state, or nil if it is not a queue group in this partition. The group may be
// working meanwhile. A broker before 0.5 returns pulsemq.ErrUnknownCommand.
func (p Partition) Export(ctx context.Context, group string) (*State, error) {
	var s State
	var level Level
	for {
		var page proto.ExportJobsResponse
		err := p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ExportJobsRequest{Group: group, TopicID: id, Partition: p.Number,
				Level: uint8(len(s.Levels)), FromOffset: level.Next}
		}, &page)
		if err != nil || len(page.Layout.Levels) == 0 {
			return nil, err
		}
		if s.Layout.Levels != nil && (page.Identity != s.Identity || page.OwnerEpoch != s.Epoch) {
			s, level = State{}, Level{}
			continue
		}
		s.Identity, s.Epoch, s.Layout, s.Archived = page.Identity, page.OwnerEpoch, page.Layout, page.ArchivedJobs
		// A new leader doesn't know how far the previous one had read ahead.
		level.Jobs, level.Next = append(level.Jobs, page.Ranges...), max(level.Next, page.NextOffset)
		if !page.More {
			s.Levels, level = append(s.Levels, level), Level{}
		}
		if len(s.Levels) == len(s.Layout.Levels) {
			return &s, nil
		}
	}
}

// Import changes a group from its stored state to the wanted one, except that finished jobs stay finished.
// It fails with pulsemq.ErrStaleEpoch if the group has been reset since stored was exported.
func (p Partition) Import(ctx context.Context, group string, stored, want *State) error {
	for changes := stored.changes(want); ; {
		var response proto.ImportJobsResponse
		err := p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.ImportJobsRequest{Group: group, TopicID: id, Partition: p.Number, OwnerEpoch: stored.Epoch,
				Layout: want.Layout, Ranges: changes[:min(len(changes), importRangesMax)]}
		}, &response)
		if err != nil || int(response.Imported) >= len(changes) {
			return err
		}
		changes = changes[response.Imported:]
	}
}
