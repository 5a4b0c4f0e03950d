package apply

import (
	"regexp"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// deviations returns how a cluster differs from the model, in the facts that the file and the flags govern.
// Each difference leads from the model to the cluster.
func (o *outcome) deviations(actual *state) []difference {
	return slices.DeleteFunc(differences(o.model, actual), func(d difference) bool {
		if name, isTopic := d.topic(); isTopic {
			return !o.governsTopic(name, d)
		}
		if name, isGroup := d.group(); isGroup {
			return !o.governsGroup(name, d)
		}
		return o.file.Access == nil || d.aspect == denied && d.to == yes && o.deniesIgnoredToken(d.object)
	})
}

// requested reports whether a deviation contradicts something that the file says, as opposed to something that it leaves out.
func (o *outcome) requested(d difference) bool {
	switch d.aspect {
	case can, runs, overridden: // these follow from the other aspects
		return false
	case disabled:
		return o.file.Access[d.object].Disabled != nil
	case effective:
		if name, isGroup := d.group(); isGroup {
			_, listed := o.file.Groups[name].Config[d.detail]
			return listed
		}
		return o.model.holds(d.object, overridden, d.detail)
	}
	return d.from != ""
}

// unapplied returns the deviations after apply. A limited caller on a standby can't tell a topic that it may not see from one
// that the mirror has yet to create, so a warning excuses that topic and its groups.
func (o *outcome) unapplied() []difference {
	deviations := o.deviations(o.after)
	missing := missingAtStandby.FindAllStringSubmatch(o.apply.Stderr, -1)
	if missing == nil || !o.limited || !o.standby() {
		return deviations
	}
	return slices.DeleteFunc(deviations, func(d difference) bool {
		return slices.ContainsFunc(missing, func(m []string) bool {
			topic := m[1]
			return !slices.Contains(o.callerSees, topic) && (d.object == "topic "+topic || o.model.holds(d.object, started, topic))
		})
	})
}

var missingAtStandby = regexp.MustCompile(`topic (\S+) stays missing, because it is left to the mirror`)

// deniesIgnoredToken reports whether the denies of an unlisted user also apply to an ignored token of that name.
func (o *outcome) deniesIgnoredToken(user string) bool {
	listed := slices.ContainsFunc(sortedKeys(o.file.Access), func(name string) bool { return ownerOf(name) == user })
	return isUser(user) && user != "user:*" && !listed && o.file.ignores("principals", "token:"+strings.TrimPrefix(user, "user:"))
}

// standby reports whether creating topics is left to a mirror.
func (o *outcome) standby() bool {
	return o.has(standbyFlag) || o.listsMirror() && !(o.origin == migrating && o.listsWritableTopic())
}

// mayBeActive reports whether a cluster with mirrors is not clearly a standby.
func (o *outcome) mayBeActive() bool {
	return !o.has(standbyFlag) && o.listsMirror() && (o.origin == migrating || o.listsWritableTopic())
}

// listedTopics includes the dead-letter topics of the queues.
func (o *outcome) listedTopics() []string {
	return slices.DeleteFunc(slices.Concat(topicNames, deadLetterTopics), func(name string) bool { return !o.model.has("topic " + name) })
}

func (o *outcome) listsMirror() bool { return slices.ContainsFunc(o.listedTopics(), o.before.isMirror) }

func (o *outcome) listsWritableTopic() bool {
	return slices.ContainsFunc(o.listedTopics(), func(name string) bool { return o.before.has("topic "+name) && !o.before.isMirror(name) })
}

// leftToMirror is false for a local topic that the file doesn't list, so the file governs its groups on a standby too.
func (o *outcome) leftToMirror(topic string) bool {
	return o.has(standbyFlag) && o.model.has("topic "+topic) || o.before.isMirror(topic) || o.standby() && !o.before.has("topic "+topic)
}

// localSettings are the settings that a mirror doesn't copy, so that a file governs them on a standby too.
var localSettings = []string{"durability", "flush.ms", "flush.bytes", "segment.bytes", "segment.ms", "compression.validate",
	"producer.overload", "local.retention.ms", "local.retention.bytes", "remote.restore.point.ms"}

func (o *outcome) governsTopic(name string, d difference) bool {
	isSetting := d.aspect == effective || d.aspect == overridden
	switch {
	case !o.model.has(d.object):
		return d.aspect == exists && o.prunesTopic(name)
	case o.leftToMirror(name):
		return o.before.isMirror(name) && isSetting && slices.Contains(localSettings, d.detail)
	case isSetting:
		return !strings.HasPrefix(d.detail, "mirror")
	case d.aspect == partitions:
		return o.file.allTopics()[name].Partitions != 0
	case d.aspect == scheduled:
		return d.from != "" || o.has(pruneFlag)
	}
	return d.aspect == exists
}

// listsGroup reports whether the file has a group, if only as the group of a queue.
func (o *outcome) listsGroup(object string) bool {
	_, listed := o.file.Groups[strings.TrimPrefix(object, "group ")]
	return listed || o.model.holds(object, started, queueName)
}

func (o *outcome) governsGroup(name string, d difference) bool {
	topics := slices.DeleteFunc(slices.Clone(topicNames), func(topic string) bool {
		return !o.model.holds(d.object, started, topic) && !o.before.holds(d.object, started, topic)
	})
	temporary := slices.ContainsFunc(temporaryGroupSettings, func(s setting) bool { return s.key == d.detail })
	switch {
	case temporary, o.standby() && len(topics) == 0, slices.ContainsFunc(topics, o.leftToMirror):
		return false
	case !o.listsGroup(d.object):
		return o.prunesGroup(name)
	case d.aspect == started && d.from == "": // an entry without topics says nothing about them
		return o.prunesGroup(name) && slices.ContainsFunc(topics, func(topic string) bool { return o.model.holds(d.object, started, topic) })
	}
	return true
}

// The prunes methods report whether an object is to be removed if the file doesn't list it.

func (o *outcome) prunesTopic(name string) bool {
	return o.has(pruneFlag) && o.file.Topics != nil && !o.has(standbyFlag) && !o.before.isMirror(name) && !o.file.ignores("topics", name)
}

func (r round) prunesGroup(name string) bool {
	return r.has(pruneFlag) && !r.has(standbyFlag) && r.file.Groups != nil && !r.file.ignores("groups", name)
}

// prunesPrincipal spares the roles of ignored principals too.
func (r round) prunesPrincipal(name string, before *state) bool {
	ignored := r.file.ignores("principals", name) || slices.ContainsFunc(before.principals, func(p pulsemq.Principal) bool {
		return r.file.ignores("principals", p.Name) && slices.Contains(p.Roles, name)
	})
	return r.has(pruneFlag) && r.file.Access != nil && !ignored
}
