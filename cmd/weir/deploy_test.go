//go:build unix

package main

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/node/config"
	"weir/node/config/syntax"
)

// listens matches the ports of options that say where a server listens.
var listens = regexp.MustCompile(`(?m)^(\s*(?:listen|http): "[0-9.]+):\d+"`)

// dials matches the addresses of other servers.
var dials = regexp.MustCompile(`[\w-]+\.example\.com:\d+`)

// logins matches a user, and the variable that has its password.
var logins = regexp.MustCompile(`user: (\w+),?\s+password: \$(\w+)`)

func exampleFiles(t *testing.T) []string {
	examples, err := filepath.Glob("../../deploy/examples/*.conf")
	if err != nil || len(examples) == 0 {
		t.Fatalf("examples %v: %v", examples, err)
	}
	return examples
}

func TestExamplesHaveASecretForEachUser(t *testing.T) {
	for _, example := range exampleFiles(t) {
		text := string(must(os.ReadFile(example))(t))
		variables := map[string]bool{}
		for _, login := range logins.FindAllStringSubmatch(text, -1) {
			variables[login[2]] = true
		}
		if users := strings.Count(text, "user:"); len(variables) != users {
			t.Errorf("%s has %d users, but takes their passwords from the variables %v", example, users, variables)
		}
	}
}

// TestExamplesStart starts a server with each example configuration, on other ports and with another directory. The server must admit its
// users, and nobody without a login.
func TestExamplesStart(t *testing.T) {
	t.Setenv("SERVER_NAME", "weir-1")
	for _, example := range exampleFiles(t) {
		if example == productionFile {
			continue // it needs certificates, so production_test.go starts it
		}
		t.Run(filepath.Base(example), func(t *testing.T) {
			text, err := os.ReadFile(example)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			file := filepath.Join(dir, "weir.conf")
			own := listens.ReplaceAllString(string(text), `$1:-1"`)
			own = dials.ReplaceAllStringFunc(own, func(string) string {
				mute := must(net.Listen("tcp", "127.0.0.1:0"))(t)
				t.Cleanup(func() { mute.Close() })
				return mute.Addr().String()
			})
			if err := os.WriteFile(file, []byte(own), 0o600); err != nil {
				t.Fatal(err)
			}
			users := logins.FindAllStringSubmatch(own, -1)
			for _, login := range users {
				t.Setenv(login[2], "secret-of-"+login[1])
			}
			expectLoginOnPublicPorts(t, file, own)

			s := startServer(t, dir, "-c", file)
			s.enters("")
			for _, login := range users {
				if name := login[1]; name != "route" {
					s.enters(`"user":"`+name+`"`, nats.UserInfo(name, "secret-of-"+name))
				}
			}
			if code := s.end(syscall.SIGTERM); code != 0 {
				t.Errorf("exit code %d:\n%s", code, s.log)
			}
		})
	}
}

func expectLoginOnPublicPorts(t *testing.T, file, text string) {
	t.Helper()
	c := config.Default()
	must(c.Apply(must(syntax.Parse(file, text, syntax.Host{LookupEnv: os.LookupEnv}))(t)))(t)
	c.Complete()
	for _, l := range []struct {
		name, host string
		number     int
		port       config.Port
	}{
		{"clients", c.Host, c.Port, config.ClientPort},
		{"WebSockets", c.WebSocket.Host, c.WebSocket.Port, config.WebSocketPort},
		{"MQTT", c.MQTT.Host, c.MQTT.Port, config.MQTTPort},
		{"leaf nodes", c.LeafNodes.Host, c.LeafNodes.Port, config.LeafPort},
		{"routes", c.Cluster.Host, c.Cluster.Port, config.ClusterPort},
		{"monitoring", c.Monitoring.Host, c.Monitoring.Port, config.MonitoringPort},
	} {
		if l.number != 0 && l.host != "127.0.0.1" && !c.HasLogin(l.port) {
			t.Errorf("the port for %s listens on %q without a login", l.name, l.host)
		}
	}
}

// TestDashboardsShowWhatThereIs looks for each metric of the dashboard and of the alert rules in what a server with a stream tells.
func TestDashboardsShowWhatThereIs(t *testing.T) {
	s := startServer(t, t.TempDir())
	nc := s.connect()
	for _, request := range [][2]string{
		{"STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`},
		{"CONSUMER.DURABLE.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`},
	} {
		answer, err := nc.Request("$JS.API."+request[0], []byte(request[1]), patience)
		if err != nil || strings.Contains(string(answer.Data), `"error"`) {
			t.Fatalf("%s: %v", request[0], err)
		}
	}
	shown := get(t, s.http+"/metrics")
	names := regexp.MustCompile(`\b(?:gnatsd|jetstream|weir)_[a-z_]+`)
	for _, file := range []string{"../../deploy/dashboard.json", "../../deploy/alerts.yml"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names.FindAllString(string(text), -1) {
			switch name {
			case "weir_replica_lag_entries", "jetstream_consumer_last_delivery_seconds": // of clusters, and after a delivery
				continue
			case "weir_backup_last_success_timestamp_seconds", "weir_backup_interval_seconds": // of weir backup
				continue
			}
			if !strings.Contains(shown, "\n"+name+"{") {
				t.Errorf("%s shows %s, which there is not", file, name)
			}
		}
	}
}

// TestImagesOpenTheirPorts guards the clients, probes and scrapers of containers, all of which come from another machine.
func TestImagesOpenTheirPorts(t *testing.T) {
	images := 0
	for stage := range strings.SplitSeq(string(must(os.ReadFile("../../Dockerfile"))(t)), "\nFROM ") {
		if !strings.Contains(stage, "\nENTRYPOINT ") {
			continue
		}
		images++
		if !strings.Contains(stage, "\nENV WEIR_DEFAULT_HOST=0.0.0.0\n") {
			t.Errorf("this image serves only its own container:\nFROM %s", stage)
		}
	}
	if images == 0 {
		t.Error("the Dockerfile has no image with an entry point")
	}
}

func TestDeploymentFilesAreAlsoBelowTheCommand(t *testing.T) {
	for _, name := range []string{
		"Dockerfile", "deploy/alerts.yml", "deploy/compose.yaml", "deploy/dashboard.json", "deploy/examples/single.conf",
		"deploy/helm-values.yaml", "deploy/weir.service",
	} {
		want, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}

		alias := "deploy/" + strings.TrimPrefix(name, "deploy/")
		if got, err := os.ReadFile(alias); err != nil || string(got) != string(want) {
			t.Errorf("cmd/weir/%s must be the same as %s (%v)", alias, name, err)
		}
	}
}

func TestTheTemplateUnitDiffersOnlyInItsPaths(t *testing.T) {
	settings := func(name string) string {
		_, afterHeader, _ := strings.Cut(string(must(os.ReadFile("../../deploy/"+name))(t)), "\n\n")
		return afterHeader
	}
	want := strings.NewReplacer(
		"a JetStream server\n", "a JetStream server (%i)\n", "/weir.conf", "/weir-%i.conf",
		"StateDirectory=weir", "StateDirectory=weir-%i", "/var/lib/weir", "/var/lib/weir-%i",
	).Replace(settings("weir.service"))
	if got := settings("weir@.service"); got != want {
		t.Errorf("weir@.service has\n%s\nwant\n%s", got, want)
	}
}

// TestCronJobsAreRestricted looks for the settings that Kubernetes' policy "restricted" demands of every pod.
func TestCronJobsAreRestricted(t *testing.T) {
	text, err := os.ReadFile("../../deploy/backup-cronjob.yaml")
	if err != nil {
		t.Fatal(err)
	}
	demanded := []string{"runAsNonRoot: true", "seccompProfile: { type: RuntimeDefault }", "allowPrivilegeEscalation: false", "drop: [ALL]"}
	for i, job := range strings.Split(string(text), "\n---\n") {
		for _, setting := range demanded {
			if !strings.Contains(job, setting) {
				t.Errorf("job %d lacks %q", i+1, setting)
			}
		}
	}
}
