package operate

import "strings"

// ShellWord quotes text for a command that the user can paste into a shell.
func ShellWord(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
