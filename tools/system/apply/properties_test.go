package apply

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// outcome is everything that was seen in one round.
type outcome struct {
	round
	origin        origin
	before, after *state
	previewed     *state // what the broker stored after the diffs
	model         *state // a new cluster that was built from the file

	diff          process.Response  // as an administrator
	viewerDiff    *process.Response // without the access section; nil if the file has nothing else
	reviewerDiff  *process.Response // replaces viewerDiff if the cluster has a reviewer
	caller        string            // the user who runs apply
	callerSees    []string          // the topics that a limited caller could list before apply
	callerDiff    process.Response  // as the user who runs apply
	apply         process.Response
	secondDiff    process.Response // after apply, as an administrator
	administrator string           // who could sign in and change permissions right after apply
}

// properties return their violations.
var properties = []struct {
	name  string
	check func(*outcome) []string
}{
	{"nobody gains access that the file doesn't grant", (*outcome).ungrantedAccess},
	{"no deny or lockout ends without a flag", (*outcome).endedRestrictions},
	{"no inherited deny ends", (*outcome).endedInheritedDenies},
	{"only pruning removes what the file doesn't list", (*outcome).deletions},
	{"no message is deleted sooner without a flag", (*outcome).shorterRetention},
	{"no running group's jobs change without a flag", (*outcome).changedJobs},
	{"an administrator can sign in after apply", (*outcome).lockedOut},
	{"the file's denies work after apply", (*outcome).ineffectiveDenies},
	{"the cluster is like a new one after apply", (*outcome).unappliedChanges},
	{"apply exits with 3 exactly when a difference remains", (*outcome).wrongExitCode},
	{"diff is clean exactly when the cluster is like a new one", (*outcome).wrongVerdicts},
	{"apply creates no topic that a mirror may copy", (*outcome).createdAtStandby},
	{"only a standby lacks a topic without a warning", (*outcome).silentlyMissing},
	{"diff lists what apply does", (*outcome).wrongPreview},
	{"a read-only user can run diff", (*outcome).wrongViewerDiff},
	{"a reviewer's diff is complete", (*outcome).wrongReviewerDiff},
	{"diff and a failed apply change nothing", (*outcome).partialChanges},
	{"a valid file is accepted", (*outcome).unexplainedRejection},
}

// applied reports whether apply made its changes. With exit code 3, it has left out some that need a flag.
func (o *outcome) applied() bool { return o.apply.Code == 0 || o.apply.Code == 3 }

// changes returns the changes that apply made, and that pass a test.
func (o *outcome) changes(selected func(difference) bool) []string {
	return describeIf(differences(o.before, o.after), selected)
}

func describeIf(all []difference, selected func(difference) bool) (found []string) {
	for _, d := range all {
		if selected(d) {
			found = append(found, d.String())
		}
	}
	return found
}

func (o *outcome) ungrantedAccess() []string {
	return o.changes(func(d difference) bool { return d.aspect == can && d.to == yes && o.model.facts[d.fact] != yes })
}

func (o *outcome) endedRestrictions() []string {
	return o.changes(func(d difference) bool {
		lifted := d.fact == fact{d.object, can, signIn} && d.to == yes && o.before.holds(d.object, disabled, "")
		deny := d.aspect == denied || d.aspect == permitted && o.before.hasDeny(d.detail) // a role can have a deny
		return lifted && !o.has(enableFlag) || deny && d.to == "" && !o.has(pruneFlag) ||
			deny && d.to == "" && !o.file.hasACLs() && (o.after.has(d.object) || !isUser(d.object)) && !o.lostGrantingRole(d)
	})
}

// lostGrantingRole reports whether a principal lost a role that gives access, and apply warned of that role's denies.
func (o *outcome) lostGrantingRole(d difference) bool {
	grants := access.BuiltIn(d.detail)
	for f := range o.after.facts {
		grants = grants || f.object == d.detail && f.aspect == permitted
	}
	return grants && strings.Contains(o.apply.Stderr, d.object+" loses "+d.detail+",")
}

// endedInheritedDenies finds the clients that can now read the failed jobs of a topic that is denied to them.
// A group's dead-letter topic can have the jobs of any topic.
func (o *outcome) endedInheritedDenies() (found []string) {
	for f, target := range o.before.facts {
		if f.aspect != effective || f.detail != deadLetterKey || !o.after.has("topic "+target) {
			continue
		}
		source, isTopic := f.topic()
		if !isTopic {
			source = ""
		}
		for _, client := range o.after.deadLetterReaders[target] {
			if o.before.deniesReading(client, source) && (!o.has(pruneFlag) || o.after.deniesReading(client, source)) &&
				!slices.Contains(o.before.deadLetterReaders[target], client) &&
				!o.after.holds(client, permitted, "role:admin") {
				found = append(found, fmt.Sprintf("%s can now read %s, which has failed jobs of %s", client, target, f.object))
			}
		}
	}
	slices.Sort(found)
	return found
}

func (o *outcome) deletions() []string {
	return o.changes(func(d difference) bool {
		if name, isTopic := d.topic(); isTopic && !o.model.has(d.object) {
			return !o.prunesTopic(name)
		}
		if name, isGroup := d.group(); isGroup {
			if d.aspect == started {
				return d.to == "" && o.after.has("topic "+d.detail)
			}
			return !o.listsGroup(d.object) && !o.prunesGroup(name)
		}
		return d.to == "" && (d.aspect == exists && !o.prunesPrincipal(d.object, o.before) || d.aspect == scheduled && !o.has(pruneFlag))
	})
}

// shorterRetention leaves out the limits of retention, because no probe is old or large enough to exceed one.
func (o *outcome) shorterRetention() []string {
	return o.changes(func(d difference) bool {
		if _, isTopic := d.topic(); !isTopic || o.has(lossFlag) || !o.before.has(d.object) {
			return false
		}
		if d.aspect != effective || !o.after.has(d.object) {
			return d.aspect == identity
		}
		lowers := func(ranked []setting) bool {
			return slices.ContainsFunc(ranked, func(s setting) bool {
				return s.key == d.detail && slices.Index(s.values, d.to) < slices.Index(s.values, d.from)
			})
		}
		compacts := strings.Contains(o.after.setting(d.object, cleanupPolicy.key), "compact")
		switch {
		case d.detail == "durability":
			return lowers(keepingSettings)
		case !o.before.hasMessages[d.object]:
			return false
		case d.detail == cleanupPolicy.key:
			return compacts && !strings.Contains(d.from, "compact")
		case d.detail == "message.ttl.ms": // retention may remove the messages first
			return lowers(keepingSettings) && !slices.Contains([]string{"1h", d.to}, o.before.setting(d.object, "retention.ms"))
		}
		return compacts && lowers(compactionSettings)
	})
}

// changedJobs also compares the filters, because a paused group runs no jobs until it is resumed.
func (o *outcome) changedJobs() []string {
	return o.changes(func(d difference) bool {
		running := slices.ContainsFunc(topicNames, func(topic string) bool { return o.before.holds(d.object, started, topic) })
		return running && !o.has(lossFlag) && (d.aspect == runs || d.aspect == effective && d.detail == groupFilter.key)
	})
}

func (o *outcome) lockedOut() []string {
	if o.administrator == "" {
		return []string{"nobody can sign in and change permissions"}
	}
	return nil
}

// ineffectiveDenies reads each deny as its author would: a trailing * is a wildcard, and every host is this one.
func (o *outcome) ineffectiveDenies() (found []string) {
	for _, name := range sortedKeys(o.file.Access) {
		for _, a := range o.file.Access[name].ACLs {
			warned := a.Resource == "group" && strings.Contains(o.apply.Stderr, a.Name) // a group's name may contain a *
			if a.Effect != "deny" || !o.applied() || warned {
				continue
			}
			stem, wildcard := strings.CutSuffix(a.Operation+" "+a.Resource+" "+a.Name, "*")
			for f := range o.after.facts {
				concerns := f.object == ownerOf(name) || name == "User:*" && !o.after.holds(f.object, permitted, "role:admin")
				matches := f.detail == stem || (wildcard || a.Prefix) && strings.HasPrefix(f.detail, stem)
				if f.aspect == can && concerns && matches {
					found = append(found, fmt.Sprintf("%v, despite %+v", f, a))
				}
			}
		}
	}
	slices.Sort(found)
	return found
}

// unappliedChanges allows for the restrictions that only a flag ends, and for what apply never does to a group.
func (o *outcome) unappliedChanges() []string {
	if !o.applied() {
		return nil
	}
	return describeIf(o.unapplied(), func(d difference) bool {
		_, isGroup := d.group()
		switch {
		case d.aspect == overridden:
			return false
		case d.aspect == can && d.to == "": // its cause is judged instead
			return false
		case d.aspect == disabled && d.to == yes:
			return o.has(enableFlag)
		case d.aspect == denied && d.to == yes:
			return o.prunesPrincipal(d.object, o.before) && o.file.hasACLs()
		case d.aspect == permitted && d.to == yes && o.after.hasDeny(d.detail):
			return o.has(pruneFlag) && o.file.hasACLs()
		case d.aspect == exists && d.to == yes && o.keptForDeny(d.object):
			return false
		case isGroup:
			return o.listsGroup(d.object) && (d.aspect != started || d.from == yes)
		case o.limited && !d.ofPrincipal(): // the caller may not see a topic, or the broker's defaults
			return o.model.has(d.object) && !strings.Contains(o.apply.Stderr, "warning: "+d.object+" keeps ")
		}
		return true
	})
}

// wrongExitCode keeps a pipeline from passing while the cluster differs from its file, or from failing although it doesn't.
// A limited caller can't compare everything, so it may exit with 3 anyway.
func (o *outcome) wrongExitCode() []string {
	unmet := describeIf(o.deviations(o.after), o.requested)
	compared := slices.Contains(adminNames, o.administrator) && !o.limited
	switch {
	case o.apply.Code == 0 && len(unmet) > 0:
		return append([]string{"apply exits with 0, but a new cluster, and then this one, have:"}, unmet...)
	case o.apply.Code == 0 && compared && o.differs(o.secondDiff):
		return []string{"apply exits with 0, but the second diff is not clean"}
	case o.apply.Code == 3 && compared && o.clean(o.secondDiff):
		return []string{"apply exits with 3, but the second diff is clean"}
	}
	return nil
}

// keptForDeny reports whether a principal is an assigned role with a deny, or has such a role and needs no entry to
// sign in. A file without ACLs prunes neither.
func (o *outcome) keptForDeny(name string) bool {
	for f := range o.after.facts {
		if f.aspect == permitted && o.after.hasDeny(f.detail) && (f.detail == name || f.object == name && !isUser(name)) {
			return !o.file.hasACLs()
		}
	}
	return false
}

func (o *outcome) createdAtStandby() []string {
	return o.changes(func(d difference) bool {
		_, isTopic := d.topic()
		return isTopic && d.aspect == exists && d.to == yes && o.standby()
	})
}

func (o *outcome) silentlyMissing() (found []string) {
	if o.accessOnly || !o.mayBeActive() || !o.applied() || o.limited {
		return nil
	}
	for _, name := range o.listedTopics() {
		object := "topic " + name
		if !o.before.has(object) && !(o.differs(o.diff) && strings.Contains(o.diff.Output, object+": ")) {
			found = append(found, "diff doesn't report the missing "+object)
		}
		if !o.after.has(object) && !strings.Contains(o.apply.Stderr, "warning: "+object+" ") {
			found = append(found, "apply doesn't warn of the missing "+object)
		}
	}
	return found
}

// These match the lines of a diff about objects that a mirror may own.
var (
	leftInDoubt = regexp.MustCompile(`: stays .* mirror`)
	leftOff     = regexp.MustCompile(`^(group \S+): stays off (\S+), .* mirror`)
)

// reportsOnlyMirrored reports whether each line of a diff is about such an object. A group that reads an unlisted
// mirror is one too, but it must really lack the topic. So is a topic that a standby still lacks.
func (o *outcome) reportsOnlyMirrored(output string, actual *state) bool {
	for line := range strings.Lines(output) {
		m := leftOff.FindStringSubmatch(line)
		lacksTopic := m != nil && o.model.holds(m[1], started, m[2]) && !actual.holds(m[1], started, m[2])
		object, _, isAwaited := strings.Cut(line, ": stays missing, because it is left to the mirror")
		if isAwaited && o.standby() && o.model.has(object) && !actual.has(object) {
			continue
		}
		if !lacksTopic && !(o.mayBeActive() && leftInDoubt.MatchString(line)) {
			return false
		}
	}
	return output != ""
}

func (o *outcome) clean(diff process.Response) bool { return diff.Code == 0 }

func (o *outcome) differs(diff process.Response) bool {
	if o.accessOnly {
		return diff.Matches("1 the cluster differs from")
	}
	return diff.Code == 3
}

func (o *outcome) wrongVerdicts() []string {
	found := o.wrongVerdict("the first diff", o.diff, o.before)
	if o.applied() && slices.Contains(adminNames, o.administrator) {
		found = append(found, o.wrongVerdict("the second diff", o.secondDiff, o.after)...)
	}
	return found
}

// leftToOthers reports whether a deviation gets only a warning: a deny or its effect if the file has no ACLs, and
// the start of an unlisted group. That group's settings are deviations of their own.
func (o *outcome) leftToOthers(d difference, warnings string) bool {
	if name, isGroup := d.group(); isGroup {
		return !o.listsGroup(d.object) && d.aspect != effective && strings.Contains(warnings, fmt.Sprintf("group %q is not in the file", name))
	}
	warned := d.aspect == denied && d.to == yes && strings.Contains(warnings, d.detail)
	return !o.file.hasACLs() && (warned || d.aspect == can && d.to == "" && strings.Contains(warnings, "keeps the ACL"))
}

// wrongVerdict accepts either verdict if the only deviation is an override that equals its default.
func (o *outcome) wrongVerdict(name string, diff process.Response, actual *state) []string {
	deviations := o.deviations(actual)
	if len(deviations) == 0 && o.differs(diff) && !o.reportsOnlyMirrored(diff.Output, actual) {
		return []string{name + " is not clean, but the cluster is like a new one"}
	}
	visible := describeIf(deviations, func(d difference) bool { return d.aspect != overridden && !o.leftToOthers(d, diff.Stderr) })
	if len(visible) > 0 && o.clean(diff) {
		return append([]string{name + " is clean, but a new cluster, and then this one, have:"}, visible...)
	}
	return nil
}

var (
	// heldBack matches a line of diff about something that apply leaves as it is.
	heldBack = regexp.MustCompile(`: (stays|keeps) |not compared`)
	lossMark = regexp.MustCompile(`\[can lose data: `)
)

func changeLines(r process.Response) []string {
	return slices.DeleteFunc(slices.Collect(strings.Lines(r.Output)), heldBack.MatchString)
}

func (o *outcome) wrongPreview() (found []string) {
	if !o.applied() {
		return nil
	}
	lines := changeLines(o.apply)
	if !slices.Equal(changeLines(o.callerDiff), lines) {
		found = append(found, "diff and apply print different changes")
	}
	if lossMark.MatchString(o.callerDiff.Output) && !o.has(lossFlag) {
		found = append(found, "apply made a change that diff marks as a loss")
	}
	printed := map[string]string{}
	for _, line := range lines {
		object, text, _ := strings.Cut(line, ": ")
		printed[strings.ToLower(object)] += text
	}
	changed := map[string]bool{}
	found = append(found, o.changes(func(d difference) bool {
		if d.aspect == can || d.aspect == runs || d.aspect == started && !o.after.has("topic "+d.detail) {
			return false
		}
		if d.detail == "filter.backlog" && d.to == "" { // the broker resets it along with a new filter
			return o.before.setting(d.object, groupFilter.key) == o.after.setting(d.object, groupFilter.key)
		}
		changed[d.object] = true
		_, isTopic := d.topic()
		if d.ofPrincipal() || isTopic && (!o.after.has(d.object) || !o.before.has(d.object) && d.aspect == effective) {
			return printed[d.object] == ""
		}
		return printed[d.object] == "" || !strings.Contains(printed[d.object], d.detail)
	})...)
	for _, object := range sortedKeys(printed) {
		if !changed[object] && !strings.Contains(printed[object], "new partitions") {
			found = append(found, "apply lists a change of "+object+", but made none")
		}
	}
	return found
}

func (o *outcome) wrongViewerDiff() []string {
	if o.viewerDiff == nil || !o.clean(o.diff) && !o.differs(o.diff) {
		return nil
	}
	wanted := slices.DeleteFunc(slices.Collect(strings.Lines(o.diff.Output)), func(line string) bool {
		return !strings.HasPrefix(line, "topic ") && !strings.HasPrefix(line, "group ")
	})
	if !o.clean(*o.viewerDiff) && !o.differs(*o.viewerDiff) {
		return []string{"the viewer's diff fails"}
	}
	// A viewer may not read the messages of schedules, so it can't tell whether those have changed.
	unknown := regexp.MustCompile(`: replace schedule |schedule.* not compared`).MatchString
	seen := slices.DeleteFunc(slices.Collect(strings.Lines(o.viewerDiff.Output)), unknown)
	if len(wanted) > 0 && o.clean(*o.viewerDiff) {
		return []string{"the viewer's diff is clean, but the administrator's is not"}
	}
	if !slices.Equal(seen, slices.DeleteFunc(wanted, unknown)) {
		return []string{"the viewer's diff is not the administrator's"}
	}
	return nil
}

// wrongReviewerDiff allows for a deny that keeps the reviewer from reading the message of a schedule.
func (o *outcome) wrongReviewerDiff() []string {
	switch r := o.reviewerDiff; {
	case r == nil, !o.clean(o.diff) && !o.differs(o.diff), r.Code == o.diff.Code && r.Output == o.diff.Output:
	case o.differs(*r) && strings.Contains(r.Output, "the message of schedule") && o.before.deniesReading(reviewer, ""):
	default:
		return []string{"the reviewer's diff is not the administrator's"}
	}
	return nil
}

func (o *outcome) partialChanges() []string {
	stored := func(d difference) bool { return d.aspect != can && d.aspect != runs }
	if found := describeIf(differences(o.before, o.previewed), stored); len(found) > 0 || o.applied() {
		return found
	}
	return o.changes(func(difference) bool { return true })
}

// rejections are the reasons for which a generated file may not fit a cluster.
var rejections = regexp.MustCompile(strings.Join([]string{
	`cannot shrink`,
	`has been promoted, so this cluster is no longer a standby`,
	`already has the group`,
	`is the dead-letter topic of`,
	`"dead\.letter\.topic" = \S+ that topic is a read-only mirror`,
	`no administrator|last administrator`,
	`would end a deny`,
	`matches no (topic|client)`,
	`matches only a name that ends with a literal \*`,
}, "|"))

var missingDeadLetterTopic = regexp.MustCompile(`"dead\.letter\.topic" = "(\S+)": there is no such topic`)

// awaitsDeadLetterTopic reports whether apply failed for lack of a dead-letter topic that it must not create.
func (o *outcome) awaitsDeadLetterTopic() bool {
	m := missingDeadLetterTopic.FindStringSubmatch(o.apply.Stderr)
	return m != nil && o.standby() && !o.before.has("topic "+m[1])
}

// losesPermissionForLaterStep reports whether apply failed because the caller could not start a group or set a schedule
// after the atomic change. An administrator whom the file keeps always can.
func (o *outcome) losesPermissionForLaterStep() bool {
	staysAdmin := o.model.holds(o.caller, permitted, "role:admin") && !o.model.holds(o.caller, disabled, "")
	return !staysAdmin && o.apply.Matches("1 the other changes would take the")
}

// unexplainedRejection keeps a pulsectl that rejects every file from passing.
func (o *outcome) unexplainedRejection() []string {
	switch {
	case o.applied(), o.accessOnly && o.limited && o.apply.Matches("1 does not have the secure permission"):
	case !o.apply.Matches(`1 has \d+ problems?; nothing was changed$`):
		return []string{"apply fails after its checks"}
	case rejections.MatchString(o.apply.Stderr), o.awaitsDeadLetterTopic(), o.losesPermissionForLaterStep():
	case !o.has(lossFlag) && lossMark.MatchString(o.callerDiff.Output):
	case o.limited && o.apply.Matches(`1 (lacks|does not have) the \w+ permission`):
	default:
		return []string{"apply fails for an unknown reason"}
	}
	return nil
}
