package pulsemq

import (
	"context"
	"sort"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// DeadLetterState is the state of a message in a dead-letter topic.
type DeadLetterState = proto.DeadLetterState

// These are the states of a dead letter. A replay sends only those that are waiting.
const (
	DeadLetterWaiting   = proto.DeadLetterStateWaiting
	DeadLetterReplayed  = proto.DeadLetterStateReplayed
	DeadLetterDiscarded = proto.DeadLetterStateDiscarded
)

// DeadLetterRange is a range of messages, [BaseOffset, NextOffset), that have the same state.
type DeadLetterRange = proto.DeadLetterRange

// DeadLetters describes one partition of a dead-letter topic. The fields are documented in
// docs/protocol/describe_dead_letters.md. Ranges is complete.
type DeadLetters struct {
	proto.DescribeDeadLettersResponse
}

// State returns the state of the message at an offset.
func (d *DeadLetters) State(offset int64) DeadLetterState { return stateIn(d.Ranges, offset) }

func stateIn(ranges []DeadLetterRange, offset int64) DeadLetterState {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].NextOffset > offset })
	if i < len(ranges) && ranges[i].BaseOffset <= offset {
		return ranges[i].State
	}
	return DeadLetterWaiting
}

// DescribeDeadLetters returns the states of the messages in one partition of a dead-letter topic.
func (a *Admin) DescribeDeadLetters(ctx context.Context, topic string, partition uint32) (DeadLetters, error) {
	var ranges []DeadLetterRange
	for from := int64(0); ; from = ranges[len(ranges)-1].NextOffset {
		page, err := askDeadLetters[proto.DescribeDeadLettersResponse](ctx, a.client, topic, partition,
			func(id TopicID) proto.Message {
				return &proto.DescribeDeadLettersRequest{TopicID: id, Partition: partition, FromOffset: from}
			})
		if err != nil {
			return DeadLetters{}, err
		}
		for _, r := range page.Ranges {
			r.BaseOffset = max(r.BaseOffset, from) // it may have merged with the previous page's last range
			ranges = append(ranges, r)
		}
		if !page.More || len(page.Ranges) == 0 {
			page.Ranges = ranges
			return DeadLetters{*page}, nil
		}
	}
}

// DiscardDeadLetter makes replays skip a message in a dead-letter topic. It reports false if the message is
// not waiting. The broker must be at feature level 9.
func (a *Admin) DiscardDeadLetter(ctx context.Context, topic string, partition uint32, offset int64) (bool, error) {
	n, err := a.MarkDeadLetters(ctx, topic, partition,
		DeadLetterRange{BaseOffset: offset, NextOffset: offset + 1, State: DeadLetterDiscarded})
	return n > 0, err
}

// MarkDeadLetters sets the state of the waiting messages in up to 1,000 ascending ranges, and returns their
// number. It sends no message. If a connection is lost, the number can be too low.
func (a *Admin) MarkDeadLetters(ctx context.Context, topic string, partition uint32,
	ranges ...DeadLetterRange) (n int64, _ error) {
	marked, err := a.client.markDeadLetters(ctx, topic, proto.MarkDeadLettersRequest{Partition: partition, Ranges: ranges})
	for _, r := range marked {
		n += r.NextOffset - r.BaseOffset
	}
	return n, err
}

func (c *Client) markDeadLetters(ctx context.Context, topic string,
	request proto.MarkDeadLettersRequest) ([]DeadLetterRange, error) {
	response, err := askDeadLetters[proto.MarkDeadLettersResponse](ctx, c, topic, request.Partition,
		func(id TopicID) proto.Message {
			attempt := request // a canceled request may be encoded later
			attempt.TopicID = id
			return &attempt
		})
	if err != nil {
		return nil, err
	}
	return response.Marked, nil
}

// askDeadLetters calls a partition's leader, and retries for up to the request timeout.
func askDeadLetters[R any, P responseMessage[R]](ctx context.Context, c *Client, topic string, partition uint32,
	request func(TopicID) proto.Message) (response *R, _ error) {
	err := c.txWrite(ctx, partKey{topic, partition}, func(live *conn.Conn, t *cluster.Topic) (err error) {
		response, err = conn.Call[R, P](ctx, live, request(t.ID))
		return err
	})
	return response, err
}
