package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/pulsemq/pulsemq/bench/report"
)

// celeryProgram is given URL QUEUE COUNT DIRECTORY, and prints the seconds of each workload.
var celeryProgram = language{name: "celery",
	build:   `python3 -m venv "$WORK" && "$WORK/bin/pip" install -q ./clients/python celery==5.7.0 kombu==5.7.0`,
	clients: []client{{"Celery 5.7.0", `"$WORK/bin/python" -B bench/peers/clients/celery_speed.py`}}}

var celeryWorkloads = []string{"Publishing, tasks/s", "Draining a backlog, tasks/s", "Publishing and working, tasks/s"}

// declareCelery is the suite that runs one Celery application on PulseMQ and on RabbitMQ's quorum
// queues. Both brokers keep running, and take turns with a new queue and a new worker.
func declareCelery(flags *flag.FlagSet) func(context.Context, *fixture) error {
	rabbitMQ := flags.String("rabbitmq", "bin/rabbitmq", "`directory` with bin/rabbitmq-server and bin/epmd")
	nodes := flags.Int("nodes", 1, "nodes of each broker: 1 or 3")
	tasks := flags.Int("tasks", 1500, "tasks in each workload")
	build := flags.Bool("build", true, "install Celery and the SDK; false reuses the previous installation")
	return func(ctx context.Context, f *fixture) error {
		if *nodes != 1 && *nodes != 3 {
			return fmt.Errorf("-nodes %d: must be 1 or 3", *nodes)
		}
		if *build {
			if _, err := celeryProgram.shell(ctx, celeryProgram.build); err != nil {
				return err
			}
		}
		t := &turn{fixture: f, nodes: *nodes}
		urls, err := t.startCeleryBrokers(ctx, *rabbitMQ)
		for run := 0; run < 2*f.runs && err == nil; run++ {
			name := []string{nameRabbitMQ, namePulseMQ}[run%2]
			err = f.filterSteal(func() error { return t.measureCelery(ctx, name, urls[name], *tasks) })
		}
		f.addRatios(namePulseMQ, nameRabbitMQ)
		return err
	}
}

// startCeleryBrokers starts both brokers, and returns their URLs by name.
func (t *turn) startCeleryBrokers(ctx context.Context, installation string) (map[string]string, error) {
	rabbits, err := t.launchRabbitMQ(installation)
	for i := 0; i < len(rabbits) && err == nil; i++ {
		err = awaitLog(ctx, rabbits[i], "Server startup complete")
	}
	if err != nil {
		return nil, err
	}
	address, err := t.startNodes(ctx, "kafka.port=off")
	return map[string]string{nameRabbitMQ: "amqp://" + rabbits[0].Address, namePulseMQ: "mq://" + address}, err
}

// measureCelery does one run on one broker. The program fails unless each task runs once.
func (t *turn) measureCelery(ctx context.Context, name, url string, tasks int) error {
	dir, err := filepath.Abs(t.dir)
	if err != nil {
		return err
	}
	syscall.Sync() // so that the previous run's writes don't slow this one
	out, err := celeryProgram.shell(ctx,
		fmt.Sprintf("%s %s %s %d %q", celeryProgram.clients[0].command, url, t.newTopic(), tasks, dir))
	if err != nil {
		return err
	}
	var seconds [3]float64
	if _, err := fmt.Sscanf(out, "publish %g\nwork %g\nboth %g", &seconds[0], &seconds[1], &seconds[2]); err != nil {
		return fmt.Errorf("on %s, the program printed %q: %w", name, out, err)
	}
	for i, workload := range celeryWorkloads {
		t.record(queueRow(t.nodes, workload), name, report.UnitRecords, float64(tasks)/seconds[i])
	}
	return nil
}
