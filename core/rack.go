package core

import (
	"fmt"
	"regexp"
	"strings"
)

// rackName matches cloud zone names and Kubernetes label values.
var rackName = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,63}$`)

func rackProblem(name string) string {
	return require(rackName.MatchString(name), "a rack name must be 1 to 63 characters from A-Z a-z 0-9 . _ : -")
}

// RackListBytesMax keeps a list of racks about as short as a topic's name, next to which it is sent.
const RackListBytesMax = 255

func rackListProblem(list string) string {
	if len(list) > RackListBytesMax {
		return fmt.Sprintf("must be at most %d bytes", RackListBytesMax)
	}
	for _, name := range SplitRacks(list) {
		if problem := rackProblem(name); problem != "" {
			return problem
		}
	}
	return ""
}

// SplitRacks returns the names in a comma-separated list of racks.
func SplitRacks(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

func clusterNameProblem(name string) string {
	return require(rackName.MatchString(name), "a cluster name must be 1 to 63 characters from A-Z a-z 0-9 . _ : -")
}
