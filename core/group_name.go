package core

import (
	"fmt"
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
	allowed := fmt.Sprintf("use 1 to %d bytes of UTF-8 without control characters",
		GroupNameBytesMax)
	switch {
	case name == "":
		return "the group name is empty; " + allowed
	case len(name) > GroupNameBytesMax:
		return fmt.Sprintf("group name %s is too long; %s", Quote(name), allowed)
	case !utf8.ValidString(name):
		return fmt.Sprintf("group name %s is not UTF-8; %s", Quote(name), allowed)
	case !printable(name):
		return fmt.Sprintf("group name %s contains an invalid character; %s", Quote(name), allowed)
	}
	return ""
}

func printable(text string) bool {
	for _, c := range text {
		if !unicode.IsPrint(c) {
			return false
		}
	}
	return true
}
