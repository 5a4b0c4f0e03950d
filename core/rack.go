package core

import "regexp"

// rackName matches cloud zone names and Kubernetes label values.
var rackName = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,63}$`)

func rackProblem(name string) string {
	if rackName.MatchString(name) {
		return ""
	}
	return "a rack name must be 1 to 63 characters from A-Z a-z 0-9 . _ : -"
}

func clusterNameProblem(name string) string {
	if rackName.MatchString(name) {
		return ""
	}
	return "a cluster name must be 1 to 63 characters from A-Z a-z 0-9 . _ : -"
}
