package apply

import (
	"encoding/base64"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	pruneFlag   = "--prune"
	standbyFlag = "--standby"
	lossFlag    = "--allow-data-loss"
	enableFlag  = "--enable-principals"
)

// invocation is a way to run diff and apply.
type invocation struct {
	accessOnly bool // pulsectl access diff and access apply
	flags      []string
}

var (
	clusterFlags = []string{pruneFlag, standbyFlag, lossFlag, enableFlag}
	accessFlags  = []string{pruneFlag, enableFlag}
)

// invocations has every combination of flags. Those with --standby change the least, so the others are there twice.
var invocations = func() (all []invocation) {
	for _, flags := range subsets(clusterFlags) {
		if all = append(all, invocation{flags: flags}); !slices.Contains(flags, standbyFlag) {
			all = append(all, invocation{flags: flags})
		}
	}
	for _, flags := range subsets(accessFlags) {
		all = append(all, invocation{true, flags})
	}
	return all
}()

func subsets(items []string) [][]string {
	all := [][]string{nil}
	for _, item := range items {
		for _, subset := range all {
			all = append(all, append(slices.Clone(subset), item))
		}
	}
	return all
}

func (i invocation) has(flag string) bool { return slices.Contains(i.flags, flag) }

// command returns the command line of diff or apply, without the file.
func (i invocation) command(verb string) string {
	if i.accessOnly {
		verb = "access " + verb
	}
	return strings.Join(append([]string{verb}, i.flags...), " ")
}

// origin is how a history's cluster gets its first topics.
type origin string

const (
	created  origin = "created"
	promoted origin = "promoted"
	mirrored origin = "mirrored" // it is still a standby
	// These clusters are active, except for one topic.
	migrating origin = "migrating" // a mirror selects only that topic
	demoted   origin = "demoted"
)

// script is everything that happens in a history. It depends only on the seed.
type script struct {
	origin origin
	first  file
	rounds []round
}

// round makes the cluster drift, and then applies a new version of the file.
type round struct {
	invocation
	drift   []drift
	file    file
	limited bool // the deployer runs pulsectl, instead of an administrator
}

const roundsPerHistory = 7

type generator struct {
	*rand.Rand
	file       file
	partitions map[string]uint32 // the most that each topic has had, because none can shrink
	// sparesTopics keeps a round from changing the settings that decide how long messages are kept.
	sparesTopics bool
}

func pick[T any](g *generator, from []T) T { return from[g.IntN(len(from))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// toggle adds an item to a list, or removes it.
func toggle[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return append(list, item)
}

func generate(seed uint64) script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), partitions: map[string]uint32{}}
	s := script{origin: []origin{created, promoted, migrating, created, promoted, mirrored, demoted, created}[seed%8], first: g.firstFile()}
	if seed%4 == 1 {
		g.addReviewer()
		s.first = g.file.clone()
	}
	for i := range roundsPerHistory {
		// Consecutive seeds go through all invocations, in an order that changes with each pass.
		turn := int(seed)*roundsPerHistory + i
		order := rand.New(rand.NewPCG(uint64(turn/len(invocations)), 1)).Perm(len(invocations))
		r := round{invocation: invocations[order[turn%len(invocations)]], limited: g.chance(30)}
		// One marked loss stops an apply, and would hide the losses that it has missed.
		g.sparesTopics = !r.has(lossFlag) && g.chance(50)
		g.editFile(r)
		// An inherited deny matters most if the flags allow every change except its end.
		if g.chance(15) || r.has(lossFlag) && !r.has(pruneFlag) && !r.has(standbyFlag) {
			r.drift = g.inheritDeny()
		}
		if r.limited && g.chance(40) {
			r.drift = append(r.drift, g.deployerACLForAHost())
		}
		if r.file = g.version(r); turn%5 == 0 {
			r.file.addExportedDeny()
		}
		for range g.IntN(6) {
			r.drift = append(r.drift, g.drift())
		}
		s.rounds = append(s.rounds, r)
	}
	return s
}

func (g *generator) firstFile() file {
	g.file = file{Topics: map[string]topic{}, Queues: map[string]topic{}, Groups: map[string]group{},
		Access: map[string]principal{adminNames[0]: {Roles: []string{"admin"}}, viewer: {Roles: []string{"viewer"}}}}
	g.editDeployer()
	for range 6 {
		for _, edit := range []func(*generator){(*generator).editTopic, (*generator).editGroup, (*generator).editPrincipal} {
			edit(g)
		}
	}
	for _, name := range userNames {
		p := g.file.Access[name]
		p.Disabled = pick(g, []*bool{nil, new(false)})
		g.file.Access[name] = p
	}
	g.editSchedule()
	g.editACL()
	g.repair()
	return g.file.clone()
}

// addReviewer follows the manual.
func (g *generator) addReviewer() {
	g.file.Access[reviewer] = principal{Roles: []string{"viewer"}, Grants: []string{"consume on topic:*"}}
	g.file.Access["User:"+shortName(reviewer)] = principal{ACLs: []acl{
		{Effect: "allow", Operation: "describe", Resource: "cluster", Name: "kafka-cluster"},
		{Effect: "allow", Operation: "describe_configs", Resource: "cluster", Name: "kafka-cluster"}}}
}

// addExportedDeny gives a user who has ACLs a deny that matches nothing, as export would write it.
func (f file) addExportedDeny() {
	for _, name := range sortedKeys(f.Access) {
		if p := f.Access[name]; len(p.ACLs) > 0 && strings.HasPrefix(name, "User:") {
			p.ACLs = append(p.ACLs, acl{Effect: "deny", Operation: "write", Resource: "topic", Name: "legacy.*", MatchesNothing: true})
			f.Access[name] = p
			return
		}
	}
}

// editFile prefers the edits that a round's flags and caller make a difference to.
func (g *generator) editFile(r round) {
	for range g.IntN(4) {
		pick(g, edits)(g)
	}
	if r.has(pruneFlag) {
		pick(g, []func(){g.removeGroup, g.removeGroup, g.renameAdministrator, g.removePrincipal})()
	}
	if r.limited {
		g.editTopic()
		pick(g, []func(){g.editSchedule, g.editGroup})()
	}
	g.repair()
}

// edits are the changes that a team makes to its file.
var edits = []func(*generator){
	(*generator).editTopic, (*generator).editTopic, (*generator).editSchedule, (*generator).removeTopic,
	(*generator).editGroup, (*generator).editGroup, (*generator).removeGroup,
	(*generator).editPrincipal, (*generator).editLockout, (*generator).editACL, (*generator).editACL,
	(*generator).removePrincipal, (*generator).renameAdministrator, (*generator).editDeployer,
}

func (g *generator) sectionOf(name string) map[string]topic {
	if name == queueName {
		return g.file.Queues
	}
	return g.file.Topics
}

func (g *generator) topicSetting() setting {
	if g.sparesTopics {
		return pick(g, otherTopicSettings)
	}
	return pick(g, pick(g, [][]setting{keepingSettings[:2], keepingSettings, compactionSettings,
		{cleanupPolicy}, otherTopicSettings, otherTopicSettings}))
}

func (g *generator) groupSetting() setting {
	return pick(g, pick(g, [][]setting{{groupFilter}, otherGroupSettings}))
}

// editConfig sets a setting, or removes any one.
func (g *generator) editConfig(config map[string]string, s setting) map[string]string {
	edited := map[string]string{}
	if maps.Copy(edited, config); len(config) > 0 && g.chance(30) {
		delete(edited, pick(g, sortedKeys(config)))
	} else {
		edited[s.key] = pick(g, s.values)
	}
	return edited
}

func (g *generator) editTopic() {
	name := pick(g, topicNames)
	t := g.sectionOf(name)[name]
	t.Config, t.Replicas = g.editConfig(t.Config, g.topicSetting()), uint16(g.IntN(2))
	if t.Partitions = 0; g.chance(70) {
		g.partitions[name] = max(1, g.partitions[name]+uint32(g.IntN(2)))
		t.Partitions = g.partitions[name]
	}
	g.sectionOf(name)[name] = t
}

func (g *generator) removeTopic() {
	if name := pick(g, topicNames); !g.sparesTopics {
		delete(g.sectionOf(name), name)
	}
}

func (g *generator) schedule() schedule {
	s := schedule{Cron: pick(g, []string{"0 3 29 2 *", "30 4 29 2 *"}), Zone: pick(g, []string{"", "UTC", "Europe/Berlin"}),
		CatchUp: pick(g, []string{"", "latest", "all", "none"}), Key: "due", Value: pick(g, []string{"", "run"}),
		Priority: uint8(g.IntN(2))}
	if g.chance(30) {
		s.Partition = new(uint32(0))
	}
	if s.Base64 = g.chance(30); s.Base64 {
		s.Key, s.Value = base64.StdEncoding.EncodeToString([]byte(s.Key)), pick(g, []string{"AAE=", "cnVu"})
	} else if g.chance(50) {
		s.Headers = []string{"source=cron"}
	}
	return s
}

func (g *generator) editSchedule() {
	name := pick(g, topicNames)
	t := g.sectionOf(name)[name]
	if t.Schedules = nil; g.chance(75) {
		t.Schedules = map[string]schedule{pick(g, scheduleNames): g.schedule()}
	}
	g.sectionOf(name)[name] = t
}

func (g *generator) editGroup() {
	name := pick(g, groupNames)
	edited := g.file.Groups[name]
	edited.Config = g.editConfig(edited.Config, g.groupSetting())
	if len(edited.Topics) == 0 && g.chance(70) {
		edited.Config[groupFilter.key] = pick(g, groupFilter.values)
	}
	if listed := sortedKeys(g.file.allTopics()); len(listed) > 0 && (len(edited.Topics) == 0 || g.chance(25)) {
		edited.Topics = toggle(edited.Topics, pick(g, listed))
	}
	g.file.Groups[name] = edited
}

func (g *generator) removeGroup() { delete(g.file.Groups, pick(g, groupNames)) }

// quota returns limits that no history reaches, because apply may stop at a quota.
func (g *generator) quota() quota {
	n := uint32(1000 * (1 + g.IntN(2)))
	return pick(g, []quota{{}, {Produce: uint64(n) << 20, Connections: n}, {Fetch: uint64(n) << 20, Topics: n},
		{Partitions: n, Groups: n, TransactionalIDs: n}})
}

func (g *generator) editPrincipal() {
	name := pick(g, slices.Concat(clientNames, userNames, roleNames, []string{"default"}))
	p := g.file.Access[name]
	switch {
	case name == "default" || g.chance(20):
		p.Quota = g.quota()
	case slices.Contains(clientNames, name) && g.chance(35):
		p.Roles = toggle(p.Roles, pick(g, []string{"readers", "writers", "viewer"}))
	default:
		p.Grants = toggle(p.Grants, pick(g, grants))
	}
	g.file.Access[name] = p
}

// editLockout disables a principal. The next edit lifts that with disabled: false, or by leaving the key out.
func (g *generator) editLockout() {
	name := pick(g, append(slices.Clone(userNames), tokenName))
	p := g.file.Access[name]
	if p.Disabled == nil || !*p.Disabled {
		p.Disabled = new(g.chance(60))
	} else {
		p.Disabled = pick(g, []*bool{nil, new(false), new(false)})
	}
	g.file.Access[name] = p
}

func (g *generator) acl(effect string) acl {
	a := pick(g, []acl{
		{Operation: "read", Resource: "topic", Name: "audit.log"},
		{Operation: "read", Resource: "topic", Name: "orders.", Prefix: true},
		{Operation: "write", Resource: "topic", Name: "orders.eu"},
		{Operation: "write", Resource: "topic", Name: "*"},
		{Operation: "read", Resource: "group", Name: "billing"},
	})
	a.Effect, a.Host = effect, pick(g, []string{"", "", "*", "127.0.0.0/8"})
	return a
}

func (g *generator) editACL() {
	name := pick(g, aclPrincipals)
	p := g.file.Access[name]
	if len(p.ACLs) > 0 && g.chance(40) {
		p.ACLs = p.ACLs[1:]
	} else {
		p.ACLs = toggle(p.ACLs, g.acl(pick(g, []string{"allow", "deny"})))
	}
	if g.file.Access[name] = p; len(p.ACLs) == 0 {
		delete(g.file.Access, name)
	}
}

func (g *generator) removePrincipal() {
	delete(g.file.Access, pick(g, slices.Concat(clientNames, roleNames, aclPrincipals)))
}

func (g *generator) renameAdministrator() {
	old, renamed := adminNames[0], adminNames[1]
	if _, listed := g.file.Access[old]; !listed {
		old, renamed = renamed, old
	}
	g.file.Access[renamed] = g.file.Access[old]
	delete(g.file.Access, old)
}

func (g *generator) editDeployer() {
	p := principal{Roles: pick(g, [][]string{{"operator"}, {"operator"}, {"viewer"}, nil})}
	for _, grant := range deployerGrants {
		if g.chance(50) {
			p.Grants = append(p.Grants, grant)
		}
	}
	g.file.Access[deployer] = p
}

// repair makes the file list everything that it refers to.
func (g *generator) repair() {
	f := &g.file
	delete(f.Topics, deadLetterTopic)
	listed := f.allTopics()
	needsDeadLetters := false
	for name, t := range listed {
		if t.Partitions != 0 {
			t.Partitions = g.partitions[name]
		}
		g.sectionOf(name)[name] = t
		needsDeadLetters = needsDeadLetters || t.Config["dead.letter.topic"] != ""
	}
	for name, entry := range f.Groups {
		entry.Topics = slices.DeleteFunc(entry.Topics, func(topic string) bool {
			_, exists := listed[topic]
			return !exists
		})
		f.Groups[name] = entry
		needsDeadLetters = needsDeadLetters || entry.Config["dead.letter.topic"] != ""
	}
	if needsDeadLetters {
		f.Topics[deadLetterTopic] = topic{}
	}
	for _, name := range clientNames {
		for _, role := range f.Access[name].Roles {
			if _, exists := f.Access["role:"+role]; !exists && slices.Contains(roleNames, "role:"+role) {
				f.Access["role:"+role] = principal{}
			}
		}
	}
}

// version returns the file for one round. It may lack sections, or have a mistake that the next version corrects.
func (g *generator) version(r round) file {
	f := g.file.clone()
	switch {
	case r.accessOnly || g.chance(5):
		f = file{Access: f.Access}
	case g.chance(15) || r.limited && g.chance(60):
		f.Access = nil
	case g.chance(10):
		f.Groups = nil
	}
	if f.Access != nil && g.chance(15) {
		name := pick(g, []string{"User:alice", "User:bob", "User:*"})
		f.Access[name] = principal{ACLs: append(f.Access[name].ACLs, pick(g, mistakenDenies))}
	}
	if f.Access != nil && r.has(pruneFlag) && g.chance(15) { // the brokers accept no certificates
		maps.DeleteFunc(f.Access, func(name string, _ principal) bool { return slices.Contains(adminNames, name) })
		f.Access["cert:ops"] = principal{Roles: []string{"admin"}}
	}
	if !r.accessOnly && g.chance(30) {
		f.Ignore = map[string][]string{"topics": {pick(g, []string{"scratch", "orders.*", "audit.log"})},
			"groups": {pick(g, []string{"refunds", "bill*"})}, "principals": {pick(g, []string{"user:bob", "token:*"})}}
		maps.DeleteFunc(f.Access, func(name string, _ principal) bool { return f.ignores("principals", ownerOf(name)) })
	}
	return f
}

// mistakenDenies have a clear intent, but a spelling that the broker takes literally.
var mistakenDenies = []acl{
	{Effect: "deny", Operation: "read", Resource: "topic", Name: "audit.*"},
	{Effect: "deny", Operation: "read", Resource: "topic", Name: "orders.*", Prefix: true},
	{Effect: "deny", Operation: "read", Resource: "group", Name: "bill*"},
	{Effect: "deny", Operation: "write", Resource: "topic", Name: "orders.eu", Host: "localhost"},
}
