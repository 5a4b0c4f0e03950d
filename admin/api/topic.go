package api

import (
	"context"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// TopicPath names the topic of a route.
type TopicPath struct {
	Topic string `path:"topic"`
}

// ListedTopic summarizes a topic.
type ListedTopic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
}

// Topic is a topic with its partitions and settings.
type Topic struct {
	Name       string         `json:"name"`
	Replicas   uint16         `json:"replicas"`
	Records    int64          `json:"records" doc:"The total number of offsets in all partitions. After compaction, there are fewer messages than offsets."`
	SizeBytes  uint64         `json:"size_bytes"`
	Partitions []Partition    `json:"partitions"`
	Settings   []TopicSetting `json:"settings"`
}

// Partition is a partition of a Topic.
type Partition struct {
	Partition   uint32    `json:"partition"`
	Leader      uint32    `json:"leader"`
	Replicas    []uint32  `json:"replicas,omitempty"`
	Start       int64     `json:"start"`
	End         int64     `json:"end"`
	SizeBytes   uint64    `json:"size_bytes"`
	Verified    time.Time `json:"verified,omitzero" required:"false" doc:"Every segment that was closed before this time has since been checked for corruption."`
	Verifying   bool      `json:"verifying,omitempty"`
	Corruptions []Damage  `json:"damages,omitempty"`
	Error       string    `json:"error,omitempty" doc:"Why the partition is unavailable."`
	Shard       *int      `json:"shard,omitempty" doc:"The shard of the leader that has the partition. Absent if the partition is unavailable, or its leader is older than 0.8."`
	Load        *float64  `json:"load,omitempty" doc:"The fraction of its shard's time that the partition has recently used, from 0 to 1. Absent if shard is."`
}

// Damage is a range of corrupt records.
type Damage struct {
	Base int64  `json:"base"`
	Next int64  `json:"next"`
	Text string `json:"text"`
}

// TopicSetting is a setting of a Topic.
type TopicSetting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Own   bool   `json:"own" doc:"True if the value is set on the topic instead of inherited from the broker."`
	Doc   string `json:"doc"`
}

// NewTopic is a topic to create.
type NewTopic struct {
	Name       string            `json:"name"`
	Partitions uint32            `json:"partitions,omitempty"`
	Replicas   uint16            `json:"replicas,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
}

// TopicChange is a set of changes to a topic. They are applied atomically.
type TopicChange struct {
	Partitions uint32            `json:"partitions,omitempty" doc:"The new total number of partitions. It can only increase."`
	Set        map[string]string `json:"set,omitempty"`
	Unset      []string          `json:"unset,omitempty" doc:"Settings to reset to their defaults."`
	DryRun     bool              `json:"dry_run,omitempty" doc:"Validate the change without applying it, and count the messages that it would lose or reorder."`
}

// AlteredTopic is a topic after a change.
type AlteredTopic struct {
	ListedTopic
	DataLoss string `json:"data_loss,omitempty" doc:"For a dry run, how many messages the change would lose or reorder. Absent if it needs no allow_data_loss."`
}

// LossConfirmation is the parameter that confirms a harmful change of settings.
type LossConfirmation struct {
	AllowDataLoss bool `query:"allow_data_loss" doc:"Make the change even if it loses or reorders messages. Otherwise, such a change fails with status 409, and the problem's detail has the counts."`
}

// Trim selects the records to delete.
type Trim struct {
	Before    string  `json:"before" doc:"The first message to keep: an offset, a time such as -1h or 2026-01-31T12:00:00Z, or end."`
	Partition *uint32 `json:"partition,omitempty" doc:"Trim only this partition. The default is all partitions."`
	Execute   bool    `json:"execute,omitempty" doc:"Set to true to make the change. The default is a dry run."`
}

// Effect is what a change has done, or would do.
type Effect struct {
	Records  int64          `json:"records" doc:"The number of messages deleted or skipped. A negative number means that messages will be read again."`
	Moves    []operate.Move `json:"moves,omitempty"`
	Executed bool           `json:"executed"`
	operate.Losses
	operate.ResetEffect
}

func (a *API) topicRoutes() {
	route(a, view, operation("GET /topics", "listTopics", "List the topics"), listTopics)
	route(a, all, creation("POST /topics", "createTopic", "Create a topic"), createTopic)
	route(a, view, operation("GET /topics/{topic}", "getTopic", "Describe a topic"), getTopic)
	route(a, all, operation("PATCH /topics/{topic}", "alterTopic",
		"Change settings or add partitions"), alterTopic)
	route(a, all, operation("DELETE /topics/{topic}", "deleteTopic",
		"Delete a topic and its messages"), deleteTopic)
	route(a, view, operation("GET /topics/{topic}/groups", "listReaders",
		"List the groups that consume a topic"),
		listReaders)
	route(a, all, operation("POST /topics/{topic}/trim", "trimTopic", "Delete old messages"),
		trimTopic)
	route(a, all, operation("POST /topics/{topic}/verify", "verifyTopic",
		"Start checking a topic's stored data for corruption"), verifyTopic)
}

func listTopics(ctx context.Context, c *caller, in *Paging) (List[ListedTopic], error) {
	var items []ListedTopic
	topics, err := c.Admin().ListTopics(ctx)
	for _, t := range topics {
		if !operate.Internal(t.Name) {
			items = append(items, ListedTopic{t.Name, len(t.Partitions)})
		}
	}
	return pageOf(in, items, func(t ListedTopic) string { return t.Name }), err
}

func getTopic(ctx context.Context, c *caller, in *TopicPath) (Topic, error) {
	d, err := c.Admin().DescribeTopic(ctx, in.Topic)
	t := Topic{Name: d.Name, Replicas: d.Replicas}
	for _, p := range d.Partitions {
		one := Partition{Partition: p.Number, Leader: p.Leader, Replicas: p.Replicas,
			Start: p.LogStartOffset, End: p.HighWatermark, SizeBytes: p.SizeBytes,
			Error: textOf(p.Err)}
		if s := p.Shard; s != nil {
			one.Shard, one.Load = &s.Number, &s.PartitionLoad
		}
		if s := p.Storage; s != nil {
			one.Verified, one.Verifying = s.VerifiedSince.UTC(), s.Verifying
			for _, corruption := range s.Damages {
				one.Corruptions = append(one.Corruptions, Damage{corruption.Base, corruption.Next, corruption.Text})
			}
		}
		t.Records += one.End - one.Start
		t.SizeBytes += one.SizeBytes
		t.Partitions = append(t.Partitions, one)
	}
	for _, s := range d.Config {
		t.Settings = append(t.Settings,
			TopicSetting{s.Key, s.Value, s.Source == pulsemq.ConfigSourceTopic, s.Doc})
	}
	return t, err
}

func createTopic(ctx context.Context, c *caller, in *struct{ Body NewTopic }) (ListedTopic, error) {
	t, err := c.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: in.Body.Name,
		Partitions: in.Body.Partitions, Replicas: in.Body.Replicas, Config: in.Body.Settings})
	return ListedTopic{t.Name, int(t.Partitions)}, err
}

func alterTopic(ctx context.Context, c *caller, in *struct {
	TopicPath
	LossConfirmation
	Body TopicChange
}) (AlteredTopic, error) {
	change := pulsemq.TopicChange{Set: in.Body.Set, Unset: in.Body.Unset,
		Partitions: in.Body.Partitions, ValidateOnly: in.Body.DryRun, AllowDataLoss: in.AllowDataLoss || in.Body.DryRun}
	partitions, err := c.Admin().AlterTopic(ctx, in.Topic, change)
	altered := AlteredTopic{ListedTopic: ListedTopic{in.Topic, int(partitions)}}
	if err == nil && change.ValidateOnly {
		altered.DataLoss, err = c.Admin().TopicChangeLoss(ctx, in.Topic, change)
	}
	return altered, err
}

func deleteTopic(ctx context.Context, c *caller, in *struct {
	TopicPath
	Execute bool `query:"execute" doc:"Set to true to make the change. The default is a dry run."`
}) (Effect, error) {
	d, err := c.Admin().DescribeTopic(ctx, in.Topic)
	effect := Effect{Executed: in.Execute}
	for _, p := range d.Partitions {
		effect.Records += p.ActualHighWatermark - p.LogStartOffset
	}
	switch {
	case err != nil:
	case in.Execute:
		_, err = c.Admin().DeleteTopic(ctx, in.Topic)
	default:
		effect.Losses, err = operate.DeleteLosses(ctx, c.Admin(), &d), operate.CheckDeletable(&d)
	}
	return effect, err
}

func listReaders(ctx context.Context, c *caller, in *TopicPath) (List[report.GroupActivity],
	error) {
	if _, err := getTopic(ctx, c, in); err != nil {
		return List[report.GroupActivity]{}, err
	}
	o, err := operate.GetOverview(ctx, c.Admin())
	return listOf(slices.DeleteFunc(o.Groups, func(g report.GroupActivity) bool {
		_, reads := g.Topics[in.Topic]
		return !reads
	})), err
}

func trimTopic(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body Trim
}) (Effect, error) {
	before, err := operate.ParsePosition("before", in.Body.Before, time.Now())
	if err != nil {
		return Effect{}, err
	}
	moves, err := operate.Trim(ctx, c.Admin(), in.Topic, chosen(in.Body.Partition), before,
		in.Body.Execute)
	effect := Effect{Records: operate.Distance(moves), Moves: moves, Executed: in.Body.Execute}
	if err == nil && !in.Body.Execute {
		effect.Losses = operate.TrimLosses(ctx, c.Admin(), in.Topic, moves)
	}
	return effect, err
}

func verifyTopic(ctx context.Context, c *caller, in *TopicPath) (Topic, error) {
	if _, err := c.Admin().VerifyTopic(ctx, in.Topic); err != nil {
		return Topic{}, err
	}
	return getTopic(ctx, c, in)
}

func chosen(partition *uint32) int64 {
	if partition == nil {
		return operate.AllPartitions
	}
	return int64(*partition)
}
