package embedded

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// TestTopLevelPermissionsCoverTheGlobalAccount declares accounts beside them. Users of those accounts have defaults of their own.
func TestTopLevelPermissionsCoverTheGlobalAccount(t *testing.T) {
	const deny = `permissions { publish { deny: secret } }`
	for name, c := range map[string]struct {
		text   string
		login  nats.Option
		denied bool
	}{
		"token":     {`accounts { A {} }, authorization { token: t, ` + deny + ` }`, nats.Token("t"), true},
		"anonymous": {`accounts { A {} }, authorization { ` + deny + ` }`, nats.Name("anybody"), true},
		"account user": {
			`accounts { A { users: [ {user: a, password: a} ] } }, authorization { users: [ {user: g, password: g} ], ` + deny + ` }`,
			nats.UserInfo("a", "a"), false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			info := must(connect(t, startServer(t, c.text), c.login).Request("$SYS.REQ.USER.INFO", nil, time.Minute))
			if strings.Contains(string(info.Data), `"deny":["secret"]`) != c.denied {
				t.Errorf("the client is %s", info.Data)
			}
		})
	}
}
