package core

import "strings"

// A mirror topic's setting mirror.held.groups lists the groups that are running at its source. Their consumers and
// workers get nothing from the topic until it is promoted (ADR 25).

// HeldGroupsBytesMax limits the setting. It has room for about 500 typical names.
const HeldGroupsBytesMax = 16 << 10

var (
	heldNameEncoder = strings.NewReplacer("%", "%25", ",", "%2C", " ", "%20")
	heldNameDecoder = strings.NewReplacer("%25", "%", "%2C", ",", "%20", " ")
)

// HoldsGroup reports whether a group must wait for the topic's promotion.
func (c *TopicConfig) HoldsGroup(group string) bool {
	if !c.Mirror || c.MirrorState.HeldGroups == "" {
		return false
	}
	for name := range strings.SplitSeq(c.MirrorState.HeldGroups, ",") {
		if heldNameDecoder.Replace(strings.TrimSpace(name)) == group {
			return true
		}
	}
	return false
}

// ParseHeldGroups returns the names in the setting.
func ParseHeldGroups(text string) (groups []string) {
	for name := range strings.SplitSeq(text, ",") {
		if name = strings.TrimSpace(name); name != "" {
			groups = append(groups, heldNameDecoder.Replace(name))
		}
	}
	return groups
}

// FormatHeldGroups returns the setting for as many of the first groups as fit, and the number of those groups.
func FormatHeldGroups(groups []string) (text string, count int) {
	var names []string
	bytes := -1 // the first name has no comma
	for _, group := range groups {
		name := heldNameEncoder.Replace(group)
		if bytes += 1 + len(name); bytes > HeldGroupsBytesMax {
			break
		}
		names = append(names, name)
	}
	return strings.Join(names, ","), len(names)
}
