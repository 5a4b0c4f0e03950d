package apply

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// file is a cluster file. A nil section is left out.
type file struct {
	Topics map[string]topic     `json:"topics,omitzero"`
	Queues map[string]topic     `json:"queues,omitzero"`
	Groups map[string]group     `json:"groups,omitzero"`
	Access map[string]principal `json:"access,omitzero"`
	Ignore map[string][]string  `json:"ignore,omitzero"`
}

type topic struct {
	Partitions uint32              `json:"partitions,omitempty"`
	Replicas   uint16              `json:"replicas,omitempty"`
	Config     map[string]string   `json:"config,omitempty"`
	Schedules  map[string]schedule `json:"schedules,omitempty"`
}

type schedule struct {
	Cron      string   `json:"cron"`
	Zone      string   `json:"zone,omitempty"`
	CatchUp   string   `json:"catch_up,omitempty"`
	Key       string   `json:"key,omitempty"`
	Value     string   `json:"value,omitempty"`
	Headers   []string `json:"headers,omitempty"`
	Priority  uint8    `json:"priority,omitempty"`
	Partition *uint32  `json:"partition,omitempty"`
	Base64    bool     `json:"base64,omitempty"`
}

type group struct {
	Topics []string          `json:"topics,omitempty"`
	Config map[string]string `json:"config,omitempty"`
}

type principal struct {
	Disabled *bool    `json:"disabled,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	Grants   []string `json:"grants,omitempty"`
	Quota    quota    `json:"quota,omitzero"`
	ACLs     []acl    `json:"acls,omitempty"`
}

type quota struct {
	Produce          uint64 `json:"produce,omitempty"`
	Fetch            uint64 `json:"fetch,omitempty"`
	Connections      uint32 `json:"connections,omitempty"`
	Topics           uint32 `json:"topics,omitempty"`
	Partitions       uint32 `json:"partitions,omitempty"`
	Groups           uint32 `json:"groups,omitempty"`
	TransactionalIDs uint32 `json:"transactional_ids,omitempty"`
}

type acl struct {
	Effect    string `json:"effect"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Name      string `json:"name"`
	Prefix    bool   `json:"prefix,omitempty"`
	Host      string `json:"host,omitempty"`

	MatchesNothing bool `json:"matches_nothing,omitempty"`
}

func (f file) clone() (copied file) {
	check(json.Unmarshal(must(json.Marshal(f)), &copied))
	return copied
}

// allTopics returns the entries of both topics and queues.
func (f file) allTopics() map[string]topic {
	all := map[string]topic{}
	maps.Copy(all, f.Topics)
	maps.Copy(all, f.Queues)
	return all
}

func (f file) hasACLs() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.Access)), func(p principal) bool { return len(p.ACLs) > 0 })
}

// ignores reports whether a list of the ignore section matches a name.
func (f file) ignores(list, name string) bool {
	return slices.ContainsFunc(f.Ignore[list], func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// yaml spells the file with one line for each entry.
func (f file) yaml() string {
	return section("topics", f.Topics) + section("queues", f.Queues) + section("groups", f.Groups) +
		section("access", f.Access) + section("ignore", f.Ignore)
}

func section[E any](name string, all map[string]E) string {
	switch {
	case all == nil:
		return ""
	case len(all) == 0:
		return name + ": {}\n"
	}
	return name + ":\n" + entries("  ", all)
}

func entries[E any](indent string, all map[string]E) string {
	var text strings.Builder
	for _, name := range sortedKeys(all) {
		fmt.Fprintf(&text, "%s%q: %s\n", indent, name, must(json.Marshal(all[name])))
	}
	return text.String()
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// check and must are for steps that are not the test's subject. A history reports their panics as failures.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
