package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// choice holds the flags that need further parsing.
type choice struct{ contests, peers, streams, burst, keepFree string }

// choose validates the flags, and reports all errors at once.
func (s *Settings) choose(c choice) (chosen []Contest, _ error) {
	errs := s.complete(c)
	all := contests(*s)
	var names []string
	for _, contest := range all {
		names = append(names, contest.Name)
	}
	if c.contests == "" {
		c.contests = "singles,batches,cluster"
		if s.Iggy != "" || s.Kafka.clients != "" {
			c.contests = "one-1,one-2,one-4,one-64,singles:sync+echo,burst,clients"
		}
	}
	common, err := s.choosePeers(c.peers)
	errs = append(errs, err)
	for item := range strings.SplitSeq(c.contests, ",") {
		name, own, hasOwn := strings.Cut(strings.TrimSpace(item), ":")
		at, keys := slices.Index(names, name), common
		if at < 0 {
			errs = append(errs, fmt.Errorf("-contests %s: must be one of %s", name,
				strings.Join(names, ", ")))
			continue
		}
		if hasOwn {
			keys, err = s.choosePeers(strings.ReplaceAll(own, "+", ","))
			errs = append(errs, err)
		}
		contest := all[at]
		contest.Contestants = slices.DeleteFunc(slices.Clone(contest.Contestants),
			func(one Contestant) bool { return !slices.Contains(keys, one.Key) })
		if len(contest.Contestants) == 0 {
			errs = append(errs, fmt.Errorf("-contests %s: none of the selected brokers (%v) takes part", name, keys))
		}
		chosen = append(chosen, contest)
	}
	return chosen, errors.Join(errs...)
}

// choosePeers parses a list of keys. An empty list selects all peers whose programs are available.
func (s *Settings) choosePeers(list string) (keys []string, err error) {
	lacking := func(key string) bool {
		return key == "iggy" && s.Iggy == "" ||
			strings.HasPrefix(key, "kafka") && s.Kafka.clients == ""
	}
	if list == "" {
		return slices.DeleteFunc(slices.Clone(peerKeys), lacking), nil
	}
	keys = strings.Split(list, ",")
	for _, key := range keys {
		if !slices.Contains(peerKeys, key) {
			err = errors.Join(err, fmt.Errorf("peer %s: must be one of %s", key,
				strings.Join(peerKeys, ", ")))
		} else if lacking(key) {
			err = errors.Join(err, fmt.Errorf("peer %s: give its directory with -%s", key,
				strings.TrimSuffix(key, "-flush")))
		}
	}
	return keys, err
}

// complete checks the settings, and fills in those that flags give as text.
func (s *Settings) complete(c choice) (errs []error) {
	fault := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf(format, args...))
	}
	if s.Runs < 1 || s.Runs > runsMax {
		fault("-runs %d: must be 1 to %d", s.Runs, runsMax)
	}
	if min(s.Duration, s.Sustained) <= 0 {
		fault("-duration %v, -sustained %v: both must be positive", s.Duration, s.Sustained)
	}
	if min(s.Warmup, s.Kafka.warmup, s.Rest) < 0 {
		fault("-warmup %v, -jvm-warmup %v, -rest %v: none may be negative", s.Warmup,
			s.Kafka.warmup,
			s.Rest)
	}
	var err error
	if s.Burst, err = core.ParseSize(c.burst); err != nil || s.Burst < 8<<20 {
		fault("-burst %s: must be a size of at least 8MiB", c.burst)
	}
	if s.KeepFree, err = core.ParseSize(c.keepFree); err != nil {
		fault("-keep-free: %w", err)
	}
	for text := range strings.SplitSeq(c.streams, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || n < 1 || n > 1000 {
			fault("-streams %s: must be comma-separated numbers from 1 to 1000", c.streams)
			break
		}
		s.Streams = append(s.Streams, n)
	}
	need := func(flag, dir, advice string, names ...string) {
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
				fault("%s: %w; %s", flag, err, advice)
			}
		}
	}
	need("-programs", s.Programs, "run `make build` first", "pulsemq", "pulsebench")
	if s.Iggy != "" {
		s.Iggy, err = filepath.Abs(s.Iggy)
		errs = append(errs, err)
		need("-iggy", s.Iggy, "give the directory with Iggy's binaries", "iggy-server",
			"iggy-bench")
	}
	if s.Kafka.clients != "" {
		need("-kafka", s.Kafka.clients, "install it with `tools/kafka/install DIR java`", "kafka")
		need("-kafka", ".", "run this from the root of the repository", "tools/kafka/run-kafka")
	}
	return errs
}
