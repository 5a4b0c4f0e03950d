package nats

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Streams are the streams of one run. Each has one subject with the same name.
type Streams struct {
	leaders []string // address of each stream's leader
	conn    *nats.Conn
	js      jetstream.JetStream
	names   []string
}

// Create creates the streams, with file storage.
func Create(ctx context.Context, addresses []string, prefix string, count int, fast bool) (*Streams,
	error) {
	conn, err := nats.Connect("nats://" + addresses[0])
	if err != nil {
		return nil, err
	}
	s := &Streams{conn: conn}
	if s.js, err = jetstream.New(conn); err != nil {
		conn.Close()
		return nil, err
	}
	for i := range count {
		name := fmt.Sprintf("%s-%d", prefix, i)
		config := jetstream.StreamConfig{Name: name, Subjects: []string{name},
			Storage: jetstream.FileStorage, AllowBatchPublish: fast, Replicas: len(addresses)}
		info, err := s.create(ctx, config)
		if err != nil {
			conn.Close()
			return nil, fmt.Errorf("create stream %s: %w", name, err)
		}
		leader := addresses[0]
		for node, address := range addresses {
			if info.Cluster != nil && info.Cluster.Leader == ServerName(node) {
				leader = address
			}
		}
		s.names, s.leaders = append(s.names, name), append(s.leaders, leader)
	}
	return s, nil
}

// create retries while a new cluster is still forming.
func (s *Streams) create(ctx context.Context, config jetstream.StreamConfig) (*jetstream.StreamInfo,
	error) {
	for deadline := time.Now().Add(startWait); ; time.Sleep(retryPause) {
		stream, err := s.js.CreateStream(ctx, config)
		if err == nil {
			return stream.CachedInfo(), nil
		}
		if config.Replicas == 1 || ctx.Err() != nil || time.Now().After(deadline) {
			return nil, err
		}
	}
}

// Remove deletes the streams and closes the connection.
func (s *Streams) Remove(ctx context.Context) error {
	defer s.conn.Close()
	for _, name := range s.names {
		if err := s.js.DeleteStream(ctx, name); err != nil {
			return fmt.Errorf("delete stream %s: %w", name, err)
		}
	}
	return nil
}
