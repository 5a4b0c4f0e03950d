package main

import (
	"strings"
)

// splitPair cuts KEY=VALUE at its first '='.
func splitPair(flag, text string) (key, value string, err error) {
	key, value, found := strings.Cut(text, "=")
	if !found || key == "" {
		return "", "", usagef("%s %q: must have the form KEY=VALUE", flag, text)
	}
	return key, value, nil
}

// settings reads repeated --config flags.
func settings(pairs []string) (map[string]string, error) { return settingsOfFlag("--config", pairs) }

func settingsOfFlag(flag string, pairs []string) (map[string]string, error) {
	set := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		key, value, err := splitPair(flag, pair)
		if err != nil {
			return nil, err
		}
		if _, twice := set[key]; twice && key == "filter" {
			return nil, usagef(`%s filter is specified twice: a group has one filter, so join the terms with "or"`, flag)
		} else if twice {
			return nil, usagef("%s %s is specified twice", flag, key)
		}
		set[key] = value
	}
	return set, nil
}
