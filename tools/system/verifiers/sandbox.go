package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// These are the names of a run's Docker objects. Creating the network fails if another run is using them.
const (
	prefix  = "pulsemq-verifiers-"
	network = prefix + "network"
	image   = prefix + "empty"
)

// A sandbox is a private Docker network with its containers and volumes. The containers have an empty image and
// mount their programs from the host, so nothing is pulled.
type sandbox struct {
	logs       string
	containers []string
	volumes    []string
}

func newSandbox(ctx context.Context, logs string) (*sandbox, error) {
	// Docker assigns the upper half of the subnet to the clients. The nodes choose from the lower half.
	if _, err := docker(ctx, "network", "create", "--internal", "--subnet", *subnet+".0/24",
		"--ip-range", *subnet+".128/25", network); err != nil {
		return nil, fmt.Errorf("%w\nIf an earlier run was killed, remove the containers, volumes and network named %s*", err, prefix)
	}
	s := &sandbox{logs: logs}
	command := exec.CommandContext(ctx, "docker", "import", "-", image)
	command.Stdin = bytes.NewReader(make([]byte, 1024)) // an empty tar archive
	if out, err := command.CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("docker import: %w\n%s", err, out), s.close())
	}
	return s, nil
}

// create creates a container without starting it.
func (s *sandbox) create(ctx context.Context, name string, options, command []string) error {
	// Without --dns, Docker would ask the host's name server for the names of stopped containers.
	common := []string{"create", "--name", name, "--hostname", name, "--network", network, "--dns", "127.0.0.1", "--dns-search", "."}
	// The engine creates the container even if the command is interrupted, so close must know about it.
	s.containers = append(s.containers, name)
	_, err := docker(context.WithoutCancel(ctx), slices.Concat(common, options, []string{image}, command)...)
	return err
}

// remove appends a container's output to its log file, and removes the container.
func (s *sandbox) remove(ctx context.Context, name string) error {
	ctx = context.WithoutCancel(ctx)
	s.containers = slices.DeleteFunc(s.containers, func(other string) bool { return other == name })
	saveErr := s.saveLog(ctx, name)
	_, err := docker(ctx, "rm", "--force", name)
	return errors.Join(saveErr, err)
}

func (s *sandbox) saveLog(ctx context.Context, name string) error {
	path := filepath.Join(s.logs, strings.TrimPrefix(name, prefix)+".log")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	command := exec.CommandContext(ctx, "docker", "logs", "--timestamps", name)
	command.Stdout, command.Stderr = file, file
	return errors.Join(command.Run(), file.Close())
}

// close removes everything that the sandbox has created, even after an interrupt.
func (s *sandbox) close() error {
	ctx := context.Background()
	var errs []error
	for len(s.containers) > 0 {
		errs = append(errs, s.remove(ctx, s.containers[0]))
	}
	for _, volume := range s.volumes {
		_, err := docker(ctx, "volume", "rm", "--force", volume)
		errs = append(errs, err)
	}
	_, imageErr := docker(ctx, "image", "rm", image)
	_, networkErr := docker(ctx, "network", "rm", network)
	return errors.Join(append(errs, imageErr, networkErr)...)
}

// stopCleanly sends SIGTERM to a container, which must exit with 0.
func stopCleanly(ctx context.Context, name string) error {
	if _, err := docker(ctx, "stop", "--time=60", name); err != nil {
		return err
	}
	status, err := docker(ctx, "wait", name)
	if err == nil && status != "0" {
		return fmt.Errorf("%s exited with %s after SIGTERM, want 0", name, status)
	}
	return err
}

// readOnly returns the option that mounts a path of the host in a container.
func readOnly(source, target string) string {
	return "--mount=type=bind,readonly,source=" + source + ",target=" + target
}

// docker runs a Docker command and returns its output.
func docker(ctx context.Context, arguments ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	var stderr strings.Builder
	command := exec.CommandContext(ctx, "docker", arguments...)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w\n%s%s", strings.Join(arguments, " "), errors.Join(err, ctx.Err()), out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
