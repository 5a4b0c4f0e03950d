package operate

import (
	"regexp"
	"strings"
)

var (
	// errorToken matches a URL, or a word with the punctuation inside it. It leaves out scripts
	// that are written without spaces, in which it would match whole sentences.
	errorToken  = regexp.MustCompile(`\w+://[^\s'"<>)]+|[\w\p{Latin}]+(?:[-.:/@+%]+[\w\p{Latin}]+)*`)
	statusCode  = regexp.MustCompile(`^[45]\d\d$`)
	statusLabel = regexp.MustCompile(`(?i)(^|http|status|code|error)$`)
)

// errorShape replaces the addresses, numbers and IDs in an error text with *, so that errors with one
// cause have one shape. It keeps HTTP and SMTP status codes, which distinguish causes.
func errorShape(text string) string {
	var shape strings.Builder
	end, previous := 0, ""
	for _, at := range errorToken.FindAllStringIndex(text, -1) {
		token := text[at[0]:at[1]]
		shape.WriteString(text[end:at[0]])
		varies := strings.ContainsAny(token, "0123456789@") || strings.Contains(token, "://")
		if varies && !(statusCode.MatchString(token) && statusLabel.MatchString(previous)) {
			shape.WriteByte('*')
		} else {
			shape.WriteString(token)
		}
		end, previous = at[1], token
	}
	return shape.String() + text[end:]
}
