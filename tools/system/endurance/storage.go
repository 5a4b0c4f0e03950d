package main

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// walk visits every file and directory below root, except those that are deleted meanwhile.
func walk(root string, visit func(path []string, info fs.FileInfo)) error {
	return filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != root {
			visit(strings.Split(path[len(root)+1:], "/"), info)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// sampleDisk measures a data directory. Directories count as files, and any topic that is not listed as a
// user's topic counts as internal, so the remains of a deleted topic are noticed.
func (s *sampler) sampleDisk(ctx context.Context, p server) {
	list, err := p.client.Admin().ListTopics(ctx)
	s.record(p.name, topicCount, float64(len(list)), err)
	ordinary := map[string]bool{}
	for _, t := range list {
		ordinary[t.ID.String()] = !strings.HasPrefix(t.Name, "__")
	}
	sums := map[*measure]float64{}
	err = errors.Join(err, walk(p.data, func(path []string, info fs.FileInfo) {
		files, bytes := internalFiles, internalBytes
		switch {
		case path[0] != "topics" || len(path) == 1:
			files, bytes = otherFiles, otherBytes
		case path[1] == pulsemq.TopicID{}.String():
			files, bytes = otherFiles, metadataBytes
		case ordinary[path[1]]:
			files, bytes = topicFiles, topicBytes
		}
		sums[files]++
		sums[bytes] += float64(info.Size()) / mib
	}))
	for _, m := range []*measure{topicFiles, topicBytes, internalFiles, internalBytes, metadataBytes, otherFiles, otherBytes} {
		s.record(p.name, m, sums[m], err)
	}
}

// sampleBucket also counts directories as objects.
func (s *sampler) sampleBucket() {
	var objects, bytes, data float64
	err := walk(s.bucket, func(path []string, info fs.FileInfo) {
		if objects++; !info.IsDir() {
			bytes += float64(info.Size())
		}
		if len(path) == 5 && path[3] == "data" {
			s.objects[filepath.Join(path...)] = true
			data++
		}
	})
	s.record("bucket", bucketObjects, objects, err)
	s.record("bucket", bucketBytes, bytes/mib, err)
	s.record("bucket", work("objects swept"), float64(len(s.objects))-data, err)
}
