package core

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// GroupsTopic is the topic that stores consumer groups. A group belongs to the partition that its
// name hashes to as a key. The log contains only internal frames, and no records.
const GroupsTopic = "__groups"

// GroupsPartitions is the number of partitions of GroupsTopic. It must never change, because groups
// would move to other coordinators.
const GroupsPartitions = 16

// GroupNameProblem returns the reason why a group name is invalid, or "". A name must be printable
// on one line.
func GroupNameProblem(name string) string {
	if name == "" {
		return fmt.Sprintf("the group name is empty; "+nameAllowed, GroupNameBytesMax)
	}
	return nameProblem("group name", name, GroupNameBytesMax)
}

const nameAllowed = "use 1 to %d bytes of UTF-8 without control characters"

// nameProblem returns the reason why a name is not short, printable text, or "".
func nameProblem(noun, name string, bytesMax int) string {
	problem := ""
	switch {
	case name == "":
		problem = "is empty"
	case len(name) > bytesMax:
		problem = "is too long"
	case !utf8.ValidString(name):
		problem = "is not UTF-8"
	case strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) }):
		problem = "contains an invalid character"
	default:
		return ""
	}
	return fmt.Sprintf("%s %s %s; "+nameAllowed, noun, Quote(name), problem, bytesMax)
}
