package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
)

// leadersWaitMax bounds the wait for every partition of a new topic to have a leader.
const leadersWaitMax = 10 * time.Second

// TopicSpec names a run's topic, and the settings to create it with if it is missing.
type TopicSpec struct {
	Name       string
	Partitions uint32 // 0 uses the topic's value or the broker's default
	Replicas   uint16 // likewise
	Durability string // likewise, if empty
}

// Partition is a partition and its leader.
type Partition struct {
	Number      uint32
	Leader      string // address
	LeaderEpoch int32
}

// Topic is the topic of a run.
type Topic struct {
	Name       string
	ID         [16]byte
	Created    bool        // by this run
	Partitions []Partition // indexed by number
	Replicas   uint16
	Configs    []proto.TopicConfigEntry
	Hello      proto.HelloResponse // from the bootstrap broker
}

// Config returns a topic setting, or "" if the broker does not have it.
func (t *Topic) Config(key string) string {
	for i := range t.Configs {
		if t.Configs[i].Key == key {
			return t.Configs[i].Value
		}
	}
	return ""
}

// Leaders returns the distinct addresses of the partition leaders, in partition order.
func (t *Topic) Leaders() []string {
	var leaders []string
	seen := make(map[string]bool)
	for _, p := range t.Partitions {
		if !seen[p.Leader] {
			seen[p.Leader] = true
			leaders = append(leaders, p.Leader)
		}
	}
	return leaders
}

// OpenTopic finds the topic, or creates it. brokers is a list HOST:PORT,... and may begin with
// mq://.
func OpenTopic(ctx context.Context, brokers, version string, spec TopicSpec) (*Topic, error) {
	l, err := dialAny(ctx, brokers, version)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	t := &Topic{Name: spec.Name, Hello: *l.Hello()}
	err = t.load(ctx, l)
	if errors.Is(err, proto.ErrUnknownTopic) {
		if err = t.create(ctx, l, spec); err == nil {
			err = t.load(ctx, l)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("topic %q: %w", spec.Name, err)
	}
	var described proto.DescribeTopicResponse
	if err := l.Call(ctx, &proto.DescribeTopicRequest{Name: spec.Name}, &described); err != nil {
		return nil, fmt.Errorf("topic %q: %w", spec.Name, err)
	}
	t.Configs, t.Replicas = described.Configs, described.Replicas
	if n := uint32(len(t.Partitions)); spec.Partitions != 0 && spec.Partitions != n {
		return nil, fmt.Errorf("topic %q has %d partitions, not %d: omit --partitions or name another topic",
			spec.Name, n, spec.Partitions)
	}
	if spec.Replicas != 0 && spec.Replicas != t.Replicas {
		return nil, fmt.Errorf("topic %q has %d replicas, not %d: omit --replicas or name another topic",
			spec.Name, t.Replicas, spec.Replicas)
	}
	if has := t.Config(proto.TopicConfigDurability); spec.Durability != "" &&
		spec.Durability != has {
		return nil, fmt.Errorf("topic %q has durability %s, not %s: omit --durability or name another topic",
			spec.Name, has, spec.Durability)
	}
	return t, nil
}

// dialAny connects to one of the brokers.
func dialAny(ctx context.Context, brokers, version string) (*link.Link, error) {
	brokers = strings.TrimPrefix(brokers, "mqs://") // TLS comes from link.Security
	addresses := strings.Split(strings.TrimPrefix(brokers, "mq://"), ",")
	rand.Shuffle(len(addresses), func(i, j int) {
		addresses[i], addresses[j] = addresses[j], addresses[i]
	})
	var failed []error
	for _, address := range addresses {
		l, err := link.Dial(ctx, strings.TrimSpace(address), version)
		if err == nil {
			return l, nil
		}
		failed = append(failed, err)
	}
	return nil, fmt.Errorf("no broker could be reached: %w", errors.Join(failed...))
}

func (t *Topic) create(ctx context.Context, l *link.Link, spec TopicSpec) error {
	request := proto.CreateTopicRequest{Name: spec.Name, Partitions: spec.Partitions,
		Replicas: spec.Replicas}
	if spec.Durability != "" {
		request.Configs = []proto.TopicConfig{{Key: proto.TopicConfigDurability,
			Value: spec.Durability}}
	}
	var created proto.CreateTopicResponse
	err := l.Call(ctx, &request, &created)
	if errors.Is(err, proto.ErrTopicExists) { // another client created it first
		return nil
	}
	t.Created = err == nil
	return err
}

// Delete deletes the topic and its records.
func (t *Topic) Delete(ctx context.Context, brokers, version string) error {
	l, err := dialAny(ctx, brokers, version)
	if err != nil {
		return err
	}
	defer l.Close()
	if err := l.Call(ctx, &proto.DeleteTopicRequest{TopicID: t.ID},
		new(proto.DeleteTopicResponse)); err != nil {
		return fmt.Errorf("delete topic %q: %w", t.Name, err)
	}
	return nil
}

// RefreshLeaders looks up the partitions' leaders again, and keeps the number of partitions.
func (t *Topic) RefreshLeaders(ctx context.Context, brokers, version string) error {
	l, err := dialAny(ctx, brokers, version)
	if err != nil {
		return err
	}
	defer l.Close()
	current := Topic{Name: t.Name}
	if err := current.load(ctx, l); err != nil {
		return err
	}
	if current.ID == t.ID { // otherwise, the next request reports that the topic was deleted
		copy(t.Partitions, current.Partitions)
	}
	return nil
}

// load polls the metadata until every partition has a leader.
func (t *Topic) load(ctx context.Context, l *link.Link) error {
	ctx, cancel := context.WithTimeout(ctx, leadersWaitMax)
	defer cancel()
	for {
		leaderless, err := t.metadata(ctx, l)
		if err != nil || leaderless == 0 {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d partitions have no leader: %w", leaderless, context.Cause(ctx))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (t *Topic) metadata(ctx context.Context, l *link.Link) (leaderless int, err error) {
	var response proto.MetadataResponse
	request := proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{t.Name}}
	if err := l.Call(ctx, &request, &response); err != nil {
		return 0, err
	}
	if len(response.Topics) != 1 {
		return 0, fmt.Errorf("METADATA for one topic returned %d topics", len(response.Topics))
	}
	if err := response.Topics[0].Error.Err(); err != nil {
		return 0, err
	}
	addresses := make(map[uint32]string)
	for _, b := range response.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	t.ID, t.Partitions = response.Topics[0].TopicID, nil
	for i, p := range response.Topics[0].Partitions {
		leader := addresses[p.Leader]
		if leader == "" {
			leaderless++
		}
		t.Partitions = append(t.Partitions,
			Partition{Number: uint32(i), Leader: leader, LeaderEpoch: p.LeaderEpoch})
	}
	return leaderless, nil
}

// Offsets asks the leaders for one kind of offset, and returns the offsets indexed by partition.
func (t *Topic) Offsets(ctx context.Context, version string, kind proto.OffsetKind) ([]int64,
	error) {
	offsets := make([]int64, len(t.Partitions))
	for _, leader := range t.Leaders() {
		if err := t.offsetsOf(ctx, leader, version, kind, offsets); err != nil {
			return nil, fmt.Errorf("topic %q at %s: %w", t.Name, leader, err)
		}
	}
	return offsets, nil
}

func (t *Topic) offsetsOf(ctx context.Context, leader, version string, kind proto.OffsetKind,
	offsets []int64) error {
	l, err := link.Dial(ctx, leader, version)
	if err != nil {
		return err
	}
	defer l.Close()
	var request proto.ListOffsetsRequest
	for _, p := range t.Partitions {
		if p.Leader == leader {
			request.Items = append(request.Items,
				proto.ListOffsetsItem{TopicID: t.ID, Partition: p.Number, LeaderEpoch: -1,
					Kind: kind})
		}
	}
	var response proto.ListOffsetsResponse
	if err := l.Call(ctx, &request, &response); err != nil {
		return err
	}
	if len(response.Items) != len(request.Items) {
		return fmt.Errorf("LIST_OFFSETS for %d partitions returned %d results", len(request.Items),
			len(response.Items))
	}
	for i := range response.Items {
		if err := response.Items[i].Error.Err(); err != nil {
			return fmt.Errorf("partition %d: %w", request.Items[i].Partition, err)
		}
		offsets[request.Items[i].Partition] = response.Items[i].Offset
	}
	return nil
}

// Share is the set of partitions that one connection uses.
type Share struct {
	Leader     string
	Partitions []Partition
}

// SharesForSending assigns each connection a leader and all of that leader's partitions.
func (t *Topic) SharesForSending(connections int) ([]Share, error) {
	leaders := t.Leaders()
	if connections < len(leaders) {
		return nil, fmt.Errorf("%d connections are too few: each of the %d leaders of topic %q needs one; raise --connections",
			connections, len(leaders), t.Name)
	}
	shares := make([]Share, connections)
	for i := range shares {
		shares[i].Leader = leaders[i%len(leaders)]
		for _, p := range t.Partitions {
			if p.Leader == shares[i].Leader {
				shares[i].Partitions = append(shares[i].Partitions, p)
			}
		}
	}
	return shares, nil
}

// SharesForReading assigns each partition to one connection. It uses at most one connection per
// partition.
func (t *Topic) SharesForReading(connections int) ([]Share, error) {
	sending, err := t.SharesForSending(connections)
	if err != nil {
		return nil, err
	}
	of := make(map[string][]int) // connections by leader
	for i, s := range sending {
		of[s.Leader] = append(of[s.Leader], i)
		sending[i].Partitions = nil
	}
	turn := make(map[string]int)
	for _, p := range t.Partitions {
		mine := of[p.Leader]
		i := mine[turn[p.Leader]%len(mine)]
		turn[p.Leader]++
		sending[i].Partitions = append(sending[i].Partitions, p)
	}
	var shares []Share
	for _, s := range sending {
		if len(s.Partitions) > 0 {
			shares = append(shares, s)
		}
	}
	return shares, nil
}
