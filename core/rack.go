package core

import "regexp"

// rackName takes what clouds call their zones and Kubernetes allows as the value of a label.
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
