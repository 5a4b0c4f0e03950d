package core

import (
	"errors"
	"strings"
	"testing"
)

func TestCheckPatternLimitsTheCompiledSize(t *testing.T) {
	for pattern, want := range map[string]error{
		`orders\..*`:                     nil,
		`[a-zA-Z0-9._-]{1,249}`:          nil,
		strings.Repeat(`(^a\..*)|`, 110): nil,
		`(?:xxxx){1000}`:                 ErrPatternTooLarge,
		`((xx){30}y){30}`:                ErrPatternTooLarge,
		`\pL{200}`:                       ErrPatternTooLarge,
	} {
		if err := CheckPattern(pattern); !errors.Is(err, want) {
			t.Errorf("%.40s: got %v, want %v", pattern, err, want)
		}
	}
	if CheckPattern("(") == nil {
		t.Error("an invalid pattern was accepted")
	}
}
