package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// These are the clients' names. Each consumer uses its name as its group ID.
const (
	producer      = "producer"
	consumer      = "consumer"
	shareConsumer = "share-consumer"
)

var clientNames = []string{producer, consumer, shareConsumer}

// producerConfig restores the client's default. VerifiableProducer sets retries to 0, which also disables idempotence.
const producerConfig = "retries=2147483647\n"

var clientCommands = map[string][]string{
	// Without keys, the producer would stay on one partition for many seconds.
	producer: {"org.apache.kafka.tools.VerifiableProducer", "--throughput=50", "--repeating-keys=24",
		"--command-config=/producer.properties"},
	consumer: {"org.apache.kafka.tools.VerifiableConsumer", "--group-id", consumer, "--verbose"},
	shareConsumer: {"org.apache.kafka.tools.VerifiableShareConsumer", "--group-id", shareConsumer, "--verbose",
		"--offset-reset-strategy=earliest"},
}

// startClients runs each client in its own container, and records its events until it exits.
func startClients(ctx context.Context, box *sandbox, h *history) error {
	java, mounts, err := hostJava()
	if err != nil {
		return err
	}
	jars, err := filepath.Abs(filepath.Join(*clientsDir, "kafka"))
	if err != nil {
		return err
	}
	config := filepath.Join(box.logs, "producer.properties")
	if err := os.WriteFile(config, []byte(producerConfig), 0o600); err != nil {
		return err
	}
	mounts = append(mounts, readOnly(jars, "/kafka"), readOnly(config, "/producer.properties"))
	jvm := []string{java, "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", "/kafka/*"}
	for _, name := range clientNames {
		command := slices.Concat(jvm, clientCommands[name], []string{"--topic", topic, "--bootstrap-server", endpoints(9092)})
		if err := box.create(ctx, prefix+name, mounts, command); err != nil {
			return err
		}
		attached := exec.CommandContext(ctx, "docker", "start", "--attach", prefix+name)
		events, err := attached.StdoutPipe()
		if err != nil {
			return err
		}
		if err := attached.Start(); err != nil {
			return err
		}
		go func() {
			h.read(name, events)
			h.exited(name, attached.Wait())
		}()
	}
	return nil
}

// hostJava returns the path of the host's java, and the mounts that it needs to run in an empty container.
func hostJava() (java string, mounts []string, err error) {
	if java, err = exec.LookPath("java"); err != nil {
		return "", nil, err
	}
	if java, err = filepath.EvalSymlinks(java); err != nil {
		return "", nil, err
	}
	home := filepath.Dir(filepath.Dir(java))
	for _, pattern := range []string{home, "/lib*", "/usr/lib*", "/etc/java*"} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			return "", nil, err
		}
		for _, path := range paths {
			mounts = append(mounts, readOnly(path, path))
		}
	}
	return java, mounts, nil
}
