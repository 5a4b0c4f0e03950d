package api

import "testing"

func TestACLsAreManagedOverHTTP(t *testing.T) {
	t.Parallel()
	const (
		allow = `{"principal":"User:shop","effect":"allow","operation":"write","resource":"topic","name":"t","prefix":true}`
		deny  = `{"principal":"User:*","effect":"deny","operation":"all","resource":"topic","name":"t"}`
		send  = `POST /topics/t/messages {"messages":[{}]}`
	)
	ops := withLogins(t).as("ops", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	shop := ops.as("shop", decode[Secret](ops, `POST /users {"name":"shop"}`).Secret)

	ops.expect(`PATCH /acls {"create":[`+allow+`,{"principal":"shop","effect":"deny","operation":"all","resource":"cluster"}]}`, "422")
	ops.expect(`PATCH /acls {"create":[`+allow+`],"delete":[`+deny+`]}`, "404")
	ops.expect("GET /acls", `200 {"items":\[\]}`)

	ops.expect(`PATCH /acls {"create":[`+allow+`,`+deny+`]}`, "204")
	ops.expect("GET /acls?principal=User:shop", `200 {"items":\[{"principal":"User:shop"[^{]*$`)
	shop.expect(send, "403")
	shop.expect("GET /acls", "403")
	shop.expect("GET /access", `200 .*"caller_acls":.*"deny".*"allow"`)
	ops.expect(`PATCH /acls {"delete":[`+deny+`]}`, "204")
	shop.expect(send, "200")
}
