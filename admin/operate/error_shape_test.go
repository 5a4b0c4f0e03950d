package operate

import "testing"

func TestErrorsThatDifferOnlyInTheirDetailsHaveOneShape(t *testing.T) {
	for text, want := range map[string]string{
		"":                     "",
		"KeyError('template')": "KeyError('template')",
		"550 5.1.1 <josé.ruiz+shop@example.com>: no such user.": "550 * <*>: no such user.",
		"SMTPError('452 mailbox of ann@example.com is full')":   "SMTPError('452 mailbox of * is full')",
		"dial tcp 10.0.0.7:5432: timed out after 1.5s":          "dial tcp *: timed out after *",
		"POST https://example.com/hooks?to=ann: HTTP 503":       "POST * HTTP 503",
		"order 503 of user=cus_9aB is missing":                  "order * of user=* is missing",
		"job 123e4567-e89b-12d3-a456-426614174000, a1b2c3":      "job *, *",
		"订单123不存在":                                              "订单*不存在",
	} {
		if got := errorShape(text); got != want {
			t.Errorf("the shape of %q is %q, want %q", text, got, want)
		}
	}
}
