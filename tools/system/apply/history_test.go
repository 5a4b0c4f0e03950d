package apply

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/login/logintest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const sampleSeeds = 8

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	seedCount = flag.Uint64("seeds", sampleSeeds, "how many consecutive seeds to run")
)

func TestGeneratedFiles(t *testing.T) {
	processtest.Broker(t)
	issuer := logintest.NewIssuer()
	t.Cleanup(issuer.Close)
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			h := &history{t: t, seed: seed, reported: map[string]bool{}}
			defer func() {
				if failure := recover(); failure != nil {
					h.fail("setup", fmt.Sprintf("%v\n%s", failure, debug.Stack()))
				}
			}()
			h.site = startSite(t, issuer)
			h.play(generate(seed))
		})
	}
}

// history runs one script. It continues after a failure, because each round starts from the observed state.
type history struct {
	t        *testing.T
	seed     uint64
	origin   origin
	site     *site
	steps    []string
	details  string // the file and the output of the current round
	reported map[string]bool
}

func (h *history) log(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
}

// fail reports a property's first violation in this history.
func (h *history) fail(property, violation string) {
	if !h.reported[property] {
		h.reported[property] = true
		h.t.Errorf("VIOLATED: %s (seed %d)\n%s\n\nhistory:\n  %s\n\n%s\nrepeat with: go test ./tools/system/apply -run Generated -seed %[2]d -seeds 1",
			property, h.seed, violation, strings.Join(h.steps, "\n  "), h.details)
	}
}

func (h *history) play(s script) {
	h.log("the first topics are %s", s.origin)
	h.details = s.first.yaml()
	h.origin = s.origin
	h.buildFirstTopics(s.first)
	h.site.buildPolicy(policyOf(s.first.Access, policy{}))
	admin := h.requireAdministrator("the first file")
	for _, r := range s.rounds {
		h.details = ""
		for _, d := range r.drift {
			admin = h.drift(admin, d)
		}
		h.site.setPasswords()
		admin = h.applyFile(admin, r)
	}
}

func (h *history) buildFirstTopics(f file) {
	names := slices.DeleteFunc(sortedKeys(f.allTopics()), func(name string) bool { return name == deadLetterTopic })
	switch h.origin {
	case created:
		h.site.buildTopics(f)
	case demoted:
		h.site.buildTopics(f)
		processtest.Pulsectl(h.t, h.site.socket()).Run("mirror demote --execute --topic " + names[0])
	case migrating: // the rounds must create the other topics
		source := startSite(h.t, nil)
		source.buildTopics(file{Topics: map[string]topic{names[0]: {Partitions: 1}}})
		h.site.mirror(source, " --topic "+names[0], false)
		source.stop()
		if len(names) > 1 {
			h.site.buildTopics(file{Topics: map[string]topic{names[1]: {Partitions: 1}}})
		}
	default:
		source := startSite(h.t, nil)
		source.buildTopics(f)
		h.site.mirror(source, "", h.origin == promoted)
		source.stop()
	}
}

// drift makes a change by hand, and returns the administrator for the next step.
func (h *history) drift(admin string, d drift) string {
	protocol, result := "SDK", ""
	if d.kafka != nil {
		protocol = "Kafka"
	}
	if err := h.site.makeDrift(admin, d); err != nil {
		result = fmt.Sprintf(" (rejected: %.100v)", err)
	}
	h.log("%s: %s%s", protocol, d.text, result)
	return h.requireAdministrator("a change by hand")
}

// requireAdministrator returns a user with the admin role who can sign in. If there is none, it restores one
// over the admin socket.
func (h *history) requireAdministrator(cause string) string {
	name := h.site.administrator()
	if name == "" {
		h.fail("an administrator can sign in after "+cause, "nobody can sign in and change permissions")
	}
	if slices.Contains(adminNames, name) {
		return name
	}
	name = adminNames[0]
	h.log("admin socket: restore %s", name)
	changes := []proto.AccessChange{{Op: proto.AccessOpEnable, Principal: name}, {Op: proto.AccessOpAssign, Principal: name, Role: "role:admin"}}
	if !h.site.describe().has(name) {
		changes[0].Op = proto.AccessOpCreate
	}
	check(h.site.admin.AlterAccess(h.site.ctx, changes...))
	h.site.setPasswords()
	return name
}

// applyFile runs diff and apply, judges them, and returns the administrator for the next step.
func (h *history) applyFile(admin string, r round) string {
	s, o := h.site, &outcome{round: r, origin: h.origin, before: h.site.observe()}
	o.model = h.buildModel(r, o.before)
	run := func(user, verb string, f file) process.Response {
		response := s.pulsectl(user, r.invocation, verb, f)
		h.details += fmt.Sprintf("$ pulsectl %s    # as %s, exits with %d\n%s%s",
			r.command(verb), user, response.Code, response.Output, response.Stderr)
		return response
	}
	h.details = r.file.yaml() + "\n"
	o.diff = run(admin, "diff", r.file)
	if o.before.has(reviewer) {
		o.reviewerDiff = new(run(reviewer, "diff", r.file))
	} else if r.file.Topics != nil {
		withoutAccess := r.file
		withoutAccess.Access = nil
		o.viewerDiff = new(run(viewer, "diff", withoutAccess))
	}
	caller := admin
	if o.callerDiff = o.diff; r.limited {
		caller, o.callerSees = deployer, s.visibleTopics(deployer)
		o.callerDiff = run(caller, "diff", r.file)
	}
	o.caller, o.previewed = caller, s.describe()
	o.apply = run(caller, "apply", r.file)
	h.log("pulsectl %s, as %s: exit code %d", r.command("apply"), caller, o.apply.Code)

	o.administrator = s.administrator()
	s.setPasswords()
	o.after = s.observe()
	if o.secondDiff = o.diff; o.applied() && slices.Contains(adminNames, o.administrator) {
		o.secondDiff = run(o.administrator, "diff", r.file)
	}
	for _, p := range properties {
		if violations := p.check(o); len(violations) > 0 {
			h.fail(p.name, strings.Join(violations[:min(len(violations), 5)], "\n"))
		}
	}
	h.t.Logf("%s as %s: diff exits with %d, and apply with %d", r.command("apply"), caller, o.diff.Code, o.apply.Code)
	return h.requireAdministrator("the new users have passwords")
}

// buildModel builds a new cluster from the file, and observes it. It also has the unlisted
// principals that are not pruned, because they can give access to others.
func (h *history) buildModel(r round, before *state) *state {
	model := startSite(h.t, h.site.issuer)
	defer model.stop()
	model.buildTopics(r.file)
	model.buildPolicy(policyOf(r.file.Access, policy{
		slices.DeleteFunc(slices.Clone(before.principals), func(p pulsemq.Principal) bool { return r.prunesPrincipal(p.Name, before) }),
		slices.DeleteFunc(slices.Clone(before.acls), func(a pulsemq.ACL) bool { return r.prunesPrincipal(ownerOf(a.Principal), before) }),
	}))
	return model.observe()
}
