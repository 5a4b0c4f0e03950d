package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// With cluster.bootstrap-if-empty=true, an empty node without other seeds bootstraps a cluster. It may
// really be a member of another cluster that has lost its disk. Only such a node stops when that cluster
// dials it, and only while it has the address and cluster name that it started with (ADR 14).

const (
	bootstrapFile         = "BOOTSTRAP"
	bootstrapFileBytesMax = 16 << 10
)

// soloBootstrap is the content of bootstrapFile.
type soloBootstrap struct {
	Address     string `json:"address"`
	ClusterName string `json:"cluster_name"`
	// Conflict is why the node has stopped. It prevents a restart from accepting more messages.
	Conflict string `json:"conflict,omitempty"`
}

func (s soloBootstrap) store(files core.FS) error {
	b, _ := json.Marshal(s)
	const temporary = bootstrapFile + format.TempSuffix
	if err := format.WriteFile(files, temporary, b, true); err != nil {
		return err
	}
	return errors.Join(files.Rename(temporary, bootstrapFile), files.SyncDir("."))
}

// watch returns the function that records a conflict, or nil if this node can't be a second cluster. It
// fails if there has been a conflict. isNew is set if the node may be about to bootstrap on its own.
func (s soloBootstrap) watch(files core.FS, isNew bool) (func(conflict string) error, error) {
	record := func(conflict string) error {
		s.Conflict = conflict
		return s.store(files)
	}
	if isNew {
		return record, s.store(files)
	}
	var stored soloBootstrap
	b, err := format.ReadFile(files, bootstrapFile, bootstrapFileBytesMax)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s in the data directory: %w", bootstrapFile, err)
	}
	if json.Unmarshal(b, &stored) != nil || stored.Address != s.Address || stored.ClusterName != s.ClusterName {
		return nil, nil
	}
	if stored.Conflict != "" {
		return nil, fmt.Errorf("the cluster refused this node: %s", stored.Conflict)
	}
	return record, nil
}
