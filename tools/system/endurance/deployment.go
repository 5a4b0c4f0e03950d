package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// patience bounds every operation. It is long enough for an overloaded machine.
const patience = 2 * time.Minute

// settings shorten everything that would otherwise expire after hours or days.
var settings = []string{"broker.shards=2", "broker.optimize-for=cpu", "memory.limit=1GiB", "storage.tail-cache=16MiB",
	"kafka.port=0", "admin.pprof=true", "admin.sample-interval=30s",
	"retention.ms=1m", "storage.segment-ms=1m", "storage.retention-interval=10s", "storage.compaction-interval=30s",
	"storage.scrub-interval=10m", "offsets.retention=2m", "producer.expiry=1m",
	"local.retention.ms=30s", "remote.restore.point.ms=30s", "remote.sweep-interval=3m"}

// A deployment is a cluster with a bucket, and a standby with its mirror.
type deployment struct {
	programs, dir, bucket string
	cluster               *process.Cluster
	servers               []server // the nodes, the standby and the mirror
	source, standby       *pulsemq.Client
}

// A server is a process that lasts for the whole run.
type server struct {
	*process.Process
	name   string
	url    string          // of its HTTP port
	data   string          // empty for the mirror
	client *pulsemq.Client // of its cluster; nil for the mirror
}

func (d *deployment) start(ctx context.Context, o options) (err error) {
	if d.programs, err = filepath.Abs(o.programs); err != nil {
		return err
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return err
	}
	if d.dir, err = os.MkdirTemp(o.dir, "endurance-"); err != nil {
		return err
	}
	d.bucket = filepath.Join(d.dir, "bucket")
	for _, name := range []string{"bucket", "samples"} {
		if err := os.Mkdir(filepath.Join(d.dir, name), 0o750); err != nil {
			return err
		}
	}
	arguments := slices.Concat(process.Small, process.Set(settings...), process.Set(o.settings...))
	if err := d.startCluster(ctx, arguments); err != nil {
		return err
	}
	return d.startStandby(ctx, arguments)
}

func (d *deployment) startCluster(ctx context.Context, arguments []string) (err error) {
	d.cluster, err = process.NewCluster(filepath.Join(d.programs, "pulsemq"), d.dir, 3,
		append(process.Set("remote.url="+d.bucket), arguments...)...)
	if err != nil {
		return err
	}
	if err := d.cluster.Start(); err != nil {
		return err
	}
	d.source, err = connect(ctx, d.cluster.Brokers(), "endurance")
	for _, n := range d.cluster.Nodes {
		d.servers = append(d.servers, server{n.Process, filepath.Base(n.Data), "http://" + n.Admin, n.Data, d.source})
	}
	return err
}

func (d *deployment) startStandby(ctx context.Context, arguments []string) error {
	data := filepath.Join(d.dir, "standby")
	standby, err := process.Start(filepath.Join(d.programs, "pulsemq"), data+".log",
		append([]string{"--data-dir", data, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, arguments...)...)
	if err != nil {
		return err
	}
	d.standby, err = connect(ctx, standby.Address, "endurance")
	if d.servers = append(d.servers, server{standby, "standby", "http://" + standby.Admin, data, d.standby}); err != nil {
		return err
	}
	metrics, err := process.FreeAddress()
	if err != nil {
		return err
	}
	mirror, err := process.Launch(filepath.Join(d.programs, "pulsectl"), filepath.Join(d.dir, "mirror.log"),
		"--brokers", standby.Address, "--timeout", patience.String(), "mirror", "run", "--interval", "5s",
		"--metrics", metrics, "--from", "kafka://"+d.cluster.Nodes[0].Kafka)
	if err == nil {
		d.servers = append(d.servers, server{Process: mirror, name: "mirror", url: "http://" + metrics})
	}
	return err
}

func connect(ctx context.Context, brokers, name string) (*pulsemq.Client, error) {
	return pulsemq.Connect(ctx, brokers, pulsemq.ClientName(name), pulsemq.ClientDialTimeout(patience),
		pulsemq.ClientRequestTimeout(patience/2), pulsemq.ClientFlushTimeout(time.Second), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)))
}

// alive returns an error if a process has exited. None is restarted, because that would hide its leaks.
func (d *deployment) alive() (err error) {
	for _, s := range d.servers {
		if s.Alive() != nil {
			err = errors.Join(err, fmt.Errorf("%s has exited; its log ends with\n%s", s.name, s.Said()))
		}
	}
	return err
}

func (d *deployment) stop() {
	for _, s := range d.servers {
		s.Destroy()
	}
	if d.cluster != nil {
		d.cluster.Destroy()
	}
}
