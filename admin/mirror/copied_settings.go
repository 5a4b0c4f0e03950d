package mirror

// CopiesSetting reports whether a mirror keeps a topic setting equal to its source's.
func CopiesSetting(key string) bool { return copied(key) }
