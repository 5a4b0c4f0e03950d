package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Lives runs many groups through their life cycle: each joins, reads, commits and leaves, and is
// then deleted or expires.
type Lives struct {
	Groups int
	// Warm groups run before the baseline is measured, so that it includes one-time allocations.
	Warm       int
	Concurrent int // groups that run at the same time
	// Expire is the offset retention, at least 1s. With 0, the groups are deleted instead.
	Expire time.Duration
}

// BrokerArguments returns the arguments that the broker must be started with.
func (l *Lives) BrokerArguments() []string {
	// A heap profile triggers a garbage collection. The monitor's history would count as memory that
	// the groups left behind.
	arguments := []string{"--set", "admin.pprof=true", "--set", "admin.sample-interval=1h"}
	if l.Expire != 0 {
		arguments = append(arguments, "--set", "offsets.retention="+l.Expire.String())
	}
	return arguments
}

// Memories is the broker's memory use before, while and after the groups existed.
type Memories struct{ Base, Living, After Memory }

const livesTopic = "t"

// Run measures a broker that has no topics yet and has profiling enabled.
func (l *Lives) Run(ctx context.Context, b *Broker, logf Logf) (*Memories, error) {
	client, err := b.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if err := l.prepare(ctx, client); err != nil {
		return nil, err
	}
	var m Memories
	if err := l.many(ctx, client, "warm", l.Warm); err != nil {
		return nil, err
	}
	if err := l.end(ctx, b, client, "warm", l.Warm); err != nil {
		return nil, err
	}
	if m.Base, err = b.memory(ctx, 0); err != nil {
		return nil, err
	}
	logf("before: %v", m.Base)
	began := time.Now()
	if err := l.many(ctx, client, "group", l.Groups); err != nil {
		return nil, err
	}
	took := time.Since(began)
	alive := l.Groups
	if l.Expire != 0 {
		alive = -1 // some have already expired
	}
	if m.Living, err = b.memory(ctx, alive); err != nil {
		return nil, err
	}
	logf("created and used %d groups in %v: %v", l.Groups, took.Round(time.Millisecond),
		m.Living)
	began = time.Now()
	if err := l.end(ctx, b, client, "group", l.Groups); err != nil {
		return nil, err
	}
	took = time.Since(began)
	if m.After, err = b.memory(ctx, 0); err != nil {
		return nil, err
	}
	logf("deleted all groups in %v: %v", took.Round(time.Millisecond), m.After)
	return &m, nil
}

// prepare creates the topic, with one record for every group to read.
func (l *Lives) prepare(ctx context.Context, client *pulsemq.Client) error {
	if _, err := client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: livesTopic, Partitions: 1}); err != nil {
		return err
	}
	producer, err := client.NewProducer()
	if err != nil {
		return err
	}
	_, err = producer.Send(ctx, &pulsemq.Message{Topic: livesTopic, Value: []byte("x")})
	return errors.Join(err, producer.Close(ctx))
}

// many runs groups concurrently.
func (l *Lives) many(ctx context.Context, client *pulsemq.Client, name string, groups int) error {
	return each(ctx, l.Concurrent, groups, func(i int) error {
		g, err := client.NewGroupConsumer(fmt.Sprintf("%s-%06d", name, i),
			pulsemq.GroupTopics(livesTopic), pulsemq.GroupAutoCommit(0))
		if err != nil {
			return err
		}
		if _, err := g.Poll(ctx); err != nil {
			return errors.Join(err, g.Close(ctx))
		}
		return errors.Join(g.Commit(ctx), g.Close(ctx))
	})
}

// end deletes the groups, or waits until they expire.
func (l *Lives) end(ctx context.Context, b *Broker, client *pulsemq.Client, name string,
	groups int) error {
	if l.Expire == 0 {
		admin := client.Admin()
		return each(ctx, l.Concurrent, groups, func(i int) error {
			for {
				err := admin.DeleteGroup(ctx, fmt.Sprintf("%s-%06d", name, i))
				if !pulsemq.Retriable(err) { // retry after OVERLOADED
					return err
				}
			}
		})
	}
	for {
		page, err := b.Page(ctx, "/metrics")
		if err != nil {
			return err
		}
		left := page.sum("pulsemq_groups")
		if left == 0 {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%v groups are left: %w", left, ctx.Err())
		}
	}
}
