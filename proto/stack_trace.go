package proto

import "strings"

// StackTraceSeparator separates the error from its stack trace in the reason of a nack or reject.
const StackTraceSeparator = "\nStack trace:\n"

// SplitReason splits the reason of a nack or reject into the error and its stack trace, if any.
func SplitReason(reason string) (text, stack string) {
	text, stack, _ = strings.Cut(reason, StackTraceSeparator)
	return text, stack
}
