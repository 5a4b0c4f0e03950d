package api

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"testing"
)

func TestTheManualsExamplesWork(t *testing.T) {
	if exec.Command("curl", "--json", "{}", "--version").Run() != nil {
		t.Skip("it needs curl 7.82 or later")
	}
	u := newUser(t)
	script := `curl() { command curl --noproxy '*' -fsS "$@"; }; api=` + u.api.Base + "\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(?:api=\\S+)?(.*?)```").
		FindAllSubmatch(must(os.ReadFile("../../docs/operations/api.md")), -1) {
		script += string(block[1])
	}
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte(`"value":"welcome"`)) {
		t.Fatalf("%v\n%s", err, out)
	}
	u.expect("GET /groups/mailer", `200 [^[]*"lag":0,`)
}
