package core

import "strings"

// A mirror topic's setting mirror.held.groups lists the groups that are running at its source. Their consumers and
// workers get nothing from the topic until it is promoted (ADR 25). mirror.held.selection does the same by pattern,
// so it includes groups that don't exist yet. mirror.released.groups overrides both.

// HeldGroupsBytesMax limits the setting. It has room for about 500 typical names.
const HeldGroupsBytesMax = 16 << 10

var (
	heldNameEncoder = strings.NewReplacer("%", "%25", ",", "%2C", " ", "%20")
	heldNameDecoder = strings.NewReplacer("%25", "%", "%2C", ",", "%20", " ")

	heldPatternEncoder = strings.NewReplacer("%", "%25", ",", "%2C", " ", "%20", "!", "%21")
	heldPatternDecoder = strings.NewReplacer("%25", "%", "%2C", ",", "%20", " ", "%21", "!")
)

// HoldsGroup reports whether a group must wait for the topic's promotion.
func (c *TopicConfig) HoldsGroup(group string) bool { return c.Mirror && c.MirrorState.Holds(group) }

// Holds is like HoldsGroup for a topic that is known to be a mirror.
func (s *MirrorState) Holds(group string) bool {
	return (listsGroup(s.HeldGroups, group) || selectsGroup(s.HeldSelection, group)) && !listsGroup(s.ReleasedGroups, group)
}

func listsGroup(list, group string) bool {
	if list == "" {
		return false
	}
	for name := range strings.SplitSeq(list, ",") {
		if heldNameDecoder.Replace(strings.TrimSpace(name)) == group {
			return true
		}
	}
	return false
}

// selectsGroup reports whether a group matches one of a selection's patterns, and none of those that begin with "!".
func selectsGroup(selection, group string) (selected bool) {
	if selection == "" {
		return false
	}
	for entry := range strings.SplitSeq(selection, ",") {
		pattern, excludes := strings.CutPrefix(strings.TrimSpace(entry), "!")
		if !matchesStars(heldPatternDecoder.Replace(pattern), group) {
			continue
		}
		if excludes {
			return false
		}
		selected = true
	}
	return selected
}

// matchesStars reports whether a name matches a pattern in which * stands for any text.
func matchesStars(pattern, name string) bool {
	prefix, pattern, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return name == prefix
	}
	name, found := strings.CutPrefix(name, prefix)
	for found {
		var part string
		if part, pattern, hasStar = strings.Cut(pattern, "*"); !hasStar {
			return strings.HasSuffix(name, part)
		}
		_, name, found = strings.Cut(name, part)
	}
	return false
}

// FormatHeldSelection returns the value of mirror.held.selection. If include is empty, all groups are included.
func FormatHeldSelection(include, exclude []string) string {
	if len(include) == 0 {
		include = []string{"*"}
	}
	var entries []string
	for _, pattern := range include {
		entries = append(entries, heldPatternEncoder.Replace(pattern))
	}
	for _, pattern := range exclude {
		entries = append(entries, "!"+heldPatternEncoder.Replace(pattern))
	}
	return strings.Join(entries, ",")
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
