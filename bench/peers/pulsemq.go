package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	client "github.com/pulsemq/pulsemq/clients/go"
)

// pulsemq is PulseMQ, driven and verified by pulsebench.
type pulsemq struct {
	selfChecked
	programs   string   // directory
	set        []string // KEY=VALUE
	spare      string   // keeps an emptied data directory for the next turn
	durability string
	nodes      int // each has a replica

	servers servers
	topics  int
	data    string // the first node's data directory
	light   bool   // the data is small enough to delete immediately
}

func (p *pulsemq) Start(ctx context.Context, dir string) (err error) {
	if p.data = filepath.Join(dir, "data-0"); p.nodes == 1 {
		_ = os.Rename(p.spare, p.data) // if there is none, the broker creates one
	}
	// The nodes share one broker's default, which is half of the machine.
	memory := int64(report.NewEnvironment("", "").Memory) / 2 / int64(p.nodes)
	p.servers, err = startServers(ctx, filepath.Join(p.programs, "pulsemq"), p.nodes,
		func(node int, peers, clients []string) []string {
			set := []string{"kafka.port=off", "storage.retention-interval=1s"}
			if p.nodes > 1 {
				set = append(set, fmt.Sprint("broker.node-id=", node+1),
					"cluster.listen="+peers[node], "cluster.seeds="+strings.Join(peers, ","),
					"broker.pin-threads=false", fmt.Sprintf("memory.limit=%dMiB", memory>>20))
			}
			arguments := []string{"--data-dir", filepath.Join(dir, fmt.Sprint("data-", node)),
				"--listen", clients[node], "--admin", "127.0.0.1:0"}
			for _, setting := range append(set, p.set...) {
				arguments = append(arguments, "--set", setting)
			}
			return arguments
		})
	if err == nil {
		awaitJournals(ctx, dir)
	}
	return err
}

// awaitJournals waits until a data directory stops growing. A new broker serves requests while it
// is still zeroing its journal, and those writes would delay every fsync of a short run.
func awaitJournals(ctx context.Context, dir string) {
	const pauseMax = 300 * time.Millisecond // between two of its writes
	for before := int64(0); ctx.Err() == nil; time.Sleep(pauseMax) {
		var size int64
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil { // files may be renamed during the walk
				size += info.Size()
			}
			return nil
		})
		if size < before+1<<20 {
			return
		}
		before = size
	}
}

func (p *pulsemq) topic() string { return fmt.Sprint("peers-", p.topics) }

// Prepare creates the topic. In a cluster, it waits until all replicas are in sync, just as
// JetStream's streams elect their leaders before timing starts.
func (p *pulsemq) Prepare(ctx context.Context, w Workload) error {
	c, err := client.Connect(ctx, p.servers[0].address)
	if err != nil {
		return err
	}
	defer c.Close()
	settle := func() (err error) {
		if p.nodes > 1 {
			_, err = sdk.Settled(ctx, c.Admin())
		}
		return err
	}
	if err := settle(); err != nil {
		return err
	}
	p.topics++
	config := map[string]string{"durability": p.durability}
	if w.RetentionBytes > 0 {
		config["retention.bytes"] = fmt.Sprint(w.RetentionBytes)
	}
	if _, err := c.Admin().CreateTopic(ctx, client.TopicSpec{Name: p.topic(), Config: config,
		Partitions: uint32(w.Partitions), Replicas: uint16(p.nodes)}); err != nil {
		return err
	}
	return settle()
}

// Publish runs pulsebench, which also verifies that the log holds every acknowledged record.
func (p *pulsemq) Publish(ctx context.Context, w Workload) (Outcome, error) {
	command := exec.CommandContext(ctx, filepath.Join(p.programs, "pulsebench"), p.arguments(w)...)
	var errors bytes.Buffer
	command.Stderr = &errors
	text, err := command.Output()
	if err != nil {
		return Outcome{}, fmt.Errorf("pulsebench: %w: %s", err, errors.Bytes())
	}
	var result report.Result
	if err := json.Unmarshal(text, &result); err != nil {
		return Outcome{}, fmt.Errorf("parse pulsebench output %s: %w", text, err)
	}
	if result.Workload.Reached != p.durability {
		return Outcome{}, fmt.Errorf("requested durability %s, but got %q", p.durability,
			result.Workload.Reached)
	}
	p.light = p.nodes == 1 && w.BatchRecords == 1 && w.InFlight == 1
	return outcomeOf(&result), nil
}

func (p *pulsemq) arguments(w Workload) []string {
	list := []string{"produce", "--brokers", p.servers[0].address, "--topic", p.topic(),
		"--record-size", strconv.Itoa(w.RecordBytes), "--json", "-"}
	if w.BatchRecords == 0 {
		list = append(list, "--sdk", "--producers", strconv.Itoa(w.Connections))
	} else {
		list = append(list, "--batch-records", strconv.Itoa(w.BatchRecords),
			"--connections", strconv.Itoa(w.Connections), "--in-flight", strconv.Itoa(w.InFlight))
	}
	if w.Duration > 0 {
		list = append(list, "--duration", w.Duration.String())
	}
	if w.Records > 0 {
		list = append(list, "--records", fmt.Sprint(w.Records))
	}
	if w.Records > 0 || w.RetentionBytes > 0 {
		list = append(list, "--count-only")
	}
	return list
}

// Stop keeps the data directory of a light load, without its topics, because creating a journal
// takes longer than a short run.
func (p *pulsemq) Stop() error {
	if !p.light || p.deleteTopics() != nil {
		return p.servers.stop()
	}
	if err := p.servers[0].stop(); err != nil {
		return err
	}
	return os.Rename(p.data, p.spare)
}

func (p *pulsemq) deleteTopics() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopWait)
	defer cancel()
	c, err := client.Connect(ctx, p.servers[0].address)
	if err != nil {
		return err
	}
	defer c.Close()
	for ; p.topics > 0 && err == nil; p.topics-- {
		_, err = c.Admin().DeleteTopic(ctx, p.topic())
	}
	return err
}
