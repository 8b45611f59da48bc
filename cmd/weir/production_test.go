//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/model/jsapi"
	"weir/spec/soak"
)

const productionFile = "../../deploy/examples/production.conf"

func TestProductionConfigurationIsValid(t *testing.T) {
	c := newProductionCluster(t)
	if out, code := command(t, "-t", "-c", c.install(0)); code != 0 {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestProductionPageShowsTheConfiguration(t *testing.T) {
	comments := regexp.MustCompile(`(?m)^\s*#.*$`)
	shipped := comments.ReplaceAllString(string(must(os.ReadFile(productionFile))(t)), "")
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	if !strings.Contains(words(readManualPage(t, "production")), words(shipped)) {
		t.Errorf("production.md does not show what %s says:\n%s", productionFile, shipped)
	}
}

// TestProductionClusterCanBeOperated starts servers from the production configuration, and follows the manual on them: maintenance, the
// replacement of a dead server, and the recovery from a lost majority. No acknowledged message may be missing after any of them.
func TestProductionClusterCanBeOperated(t *testing.T) {
	soak.Only(t, soak.Elections)
	const n1, n2, n3, n4 = 0, 1, 2, 3
	c := newProductionCluster(t)
	c.saveContexts()
	c.installPackage(n1, n2, n3)
	c.follow("production", "Setting it up", runbookServers{started: []int{n1, n2, n3}})
	c.connect()
	c.checkProtection()
	awaitCondition(t, func(ctx context.Context) error {
		_, err := c.app.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3})
		return err
	})
	c.checkOrders()

	t.Log("restarting one server after another")
	for _, i := range []int{n1, n2, n3} {
		c.mustRun("can-stop", c.servers[i].http, "--wait", patience.String())
		if code := c.servers[i].end(syscall.SIGTERM); code != 0 {
			t.Fatalf("exit code %d:\n%s", code, c.servers[i].log)
		}
		c.start(i)
		c.checkOrders()
	}

	t.Log("adding and removing a server")
	c.start(n4)
	c.runFromPage("maintenance", "weir rebalance --context sys --wait 1h")
	c.runFromPage("maintenance", "weir drain n4 --context sys --wait 30m")
	c.request("$JS.API.SERVER.REMOVE", `{"peer": "n4"}`) // what nats server cluster peer-remove sends
	c.servers[n4].end(syscall.SIGTERM)
	c.awaitMembers("n1", "n2", "n3")
	c.mustRun("can-stop", c.servers[n3].http, "--wait", patience.String()) // the catalog's majority counts n4 for a moment longer
	c.checkOrders()

	t.Log("replacing a dead server")
	c.destroy(n3)
	c.checkOrders()
	c.installPackage(n3)
	c.follow("replace-server", "Steps", runbookServers{started: []int{n3}})
	c.awaitMembers("n1", "n2", "n3")
	c.follow("replace-server", "Check the result", runbookServers{started: []int{n3}})
	c.checkOrders()

	t.Log("recovering from a lost majority")
	unreplicated := []string{"AUDIT1", "AUDIT2", "AUDIT3"} // one on each server
	for _, name := range unreplicated {
		awaitCondition(t, func(ctx context.Context) error {
			_, err := c.app.CreateStream(ctx, jetstream.StreamConfig{Name: name})
			if err == nil {
				_, err = c.app.Publish(ctx, name, nil, jetstream.WithMsgID(name))
			}
			return err
		})
	}
	c.mustRun("backup", "--context", "app", "--to", c.backup)
	c.checkOrders()

	// n1 is to survive with every message. A start makes it healthy only when it has all that was committed.
	c.servers[n1].end(syscall.SIGTERM)
	c.start(n1)
	c.destroy(n2)
	c.destroy(n3)
	said := c.follow("lost-majority", "Steps", runbookServers{started: []int{n2, n3}, packaged: true})
	if !strings.Contains(said, "LOST FOR GOOD") || !strings.Contains(said, "was lost, and is replaced") {
		t.Errorf("no stream was lost and restored:\n%s", said)
	}
	c.follow("lost-majority", "Check the result", runbookServers{started: []int{n1, n2, n3}})
	c.checkOrders()
	for _, name := range unreplicated {
		if got := must(c.app.Stream(t.Context(), name))(t).CachedInfo().State.Msgs; got != 1 {
			t.Errorf("%s has %d messages", name, got)
		}
	}
}

// productionCluster has up to four servers, of which the first three are in the routes of the production configuration.
type productionCluster struct {
	t         *testing.T
	ca        *authority
	addresses []testbed.Addresses
	servers   []*server
	// backup stands for the directory of backups that the manual names.
	backup string

	sys    *nats.Conn
	app    jetstream.JetStream
	orders int // the number of acknowledged messages in ORDERS
}

func newProductionCluster(t *testing.T) *productionCluster {
	c := &productionCluster{t: t, ca: newAuthority(t, t.TempDir()), addresses: must(testbed.FreeAddresses(4, 0))(t), backup: t.TempDir()}
	for _, a := range c.addresses {
		c.servers = append(c.servers, &server{t: t, dir: t.TempDir(), url: "tls://" + a.Client, http: "http://" + a.Monitor})
	}
	t.Cleanup(func() {
		for i, s := range c.servers {
			if s.cmd != nil && s.cmd.ProcessState == nil {
				s.end(syscall.SIGKILL)
			}
			if s.cmd != nil && t.Failed() {
				t.Logf("the log of n%d:\n%s", i+1, s.log)
			}
		}
	})
	return c
}

// install writes the files of a server, and returns the name of its configuration. That is the production configuration with other
// addresses and paths, so that several servers fit on one machine.
func (c *productionCluster) install(i int) string {
	t, dir, name := c.t, c.servers[i].dir, fmt.Sprint("n", i+1)
	c.ca.server(name)
	text := string(must(os.ReadFile(productionFile))(t))
	for shipped, own := range map[string]string{
		"0.0.0.0:4222":         c.addresses[i].Client,
		"127.0.0.1:8222":       c.addresses[i].Monitor,
		"0.0.0.0:6222":         c.addresses[i].Route,
		"n1.example.com:6222":  c.addresses[0].Route,
		"n2.example.com:6222":  c.addresses[1].Route,
		"n3.example.com:6222":  c.addresses[2].Route,
		"/etc/weir/server.pem": c.ca.file(name, "pem"),
		"/etc/weir/server.key": c.ca.file(name, "key"),
		"/etc/weir/ca.pem":     c.ca.file("ca", "pem"),
		"/var/lib/weir":        filepath.Join(dir, "data"),
	} {
		// The closing quote keeps one address from matching the beginning of another.
		if !strings.Contains(text, shipped+`"`) {
			t.Fatalf("%s lacks %s", productionFile, shipped)
		}
		text = strings.ReplaceAll(text, shipped+`"`, own+`"`)
	}

	local := fmt.Sprintf(`
		SERVER_NAME: %q
		SERVER_HOST: "127.0.0.1"
		ADMIN_PASSWORD: "admin-secret"
		APP_PASSWORD: "app-secret"
		ROUTE_PASSWORD: "route-secret"
		`, name)
	file := filepath.Join(dir, "weir.conf")
	noError(t, os.WriteFile(filepath.Join(dir, "local.conf"), []byte(local), 0o600))
	noError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// start starts servers, and waits until they are healthy.
func (c *productionCluster) start(servers ...int) {
	for _, i := range servers {
		c.launch(i, c.install(i))
	}
	for _, i := range servers {
		address := must(monitoringURL([]string{c.servers[i].http}, "healthz"))(c.t)
		awaitCondition(c.t, func(ctx context.Context) error { return askHealth(ctx, address, false) })
	}
}

// launch starts a server from a file. Unlike startServer it passes no flags, which would hide what the file lacks.
func (c *productionCluster) launch(i int, file string) {
	s := c.servers[i]
	s.cmd = exec.Command(os.Args[0], "-c", file)
	s.cmd.Env = append(os.Environ(), asCommand+"=1")
	s.log = &buffer{awaits: map[string]chan struct{}{}}
	s.cmd.Stdout, s.cmd.Stderr = s.log, s.log
	noError(c.t, s.cmd.Start())
	s.ended = make(chan error, 1)
	go func(cmd *exec.Cmd, ended chan<- error) { ended <- cmd.Wait() }(s.cmd, s.ended)
	s.await("Server is ready")
}

// installPackage leaves servers as the installation of the package does: running alone, on the data directory that the cluster will use.
func (c *productionCluster) installPackage(servers ...int) {
	for _, i := range servers {
		dir, a := c.servers[i].dir, c.addresses[i]
		file := filepath.Join(dir, "packaged.conf")
		text := fmt.Sprintf("listen: %q, http: %q, jetstream { store_dir: %q }", a.Client, a.Monitor, filepath.Join(dir, "data"))
		noError(c.t, os.WriteFile(file, []byte(text), 0o600))
		c.launch(i, file)
	}
}

// destroy kills a server, and deletes its data.
func (c *productionCluster) destroy(i int) {
	c.servers[i].end(syscall.SIGKILL)
	noError(c.t, os.RemoveAll(filepath.Join(c.servers[i].dir, "data")))
}

// connect connects both users.
func (c *productionCluster) connect() {
	t, first := c.t, c.servers[0]
	login := func(user string) *nats.Conn {
		return first.connect(nats.UserInfo(user, user+"-secret"), nats.Secure(c.ca.settings()), nats.MaxReconnects(-1))
	}
	c.sys = login("admin")
	c.app = must(jetstream.New(login("app")))(t)
}

// saveContexts saves the two contexts that the manual's commands name.
func (c *productionCluster) saveContexts() {
	t, home := c.t, c.t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	contexts := filepath.Join(home, "nats", "context")
	noError(t, os.MkdirAll(contexts, 0o700))

	urls := strings.Join([]string{c.servers[0].url, c.servers[1].url, c.servers[2].url}, ",")
	for name, user := range map[string]string{"sys": "admin", "app": "app"} {
		saved := map[string]string{"url": urls, "user": user, "password": user + "-secret", "ca": c.ca.file("ca", "pem")}
		noError(t, os.WriteFile(filepath.Join(contexts, name+".json"), must(json.Marshal(saved))(t), 0o600))
	}
}

// checkProtection checks that clients need TLS and a password, and that the metrics are served.
func (c *productionCluster) checkProtection() {
	if _, err := dial(c.servers[0].url, nats.Secure(c.ca.settings())); !errors.Is(err, nats.ErrAuthorization) {
		c.t.Errorf("a client without a password: %v", err)
	}
	if !c.sys.TLSRequired() {
		c.t.Error("clients may connect without TLS")
	}
	c.servers[0].awaitPage("/metrics", "\ngnatsd_varz_connections{")
}

// checkOrders publishes one more message, and reads all messages back.
func (c *productionCluster) checkOrders() {
	c.t.Helper()
	c.orders++
	id := fmt.Sprint(c.orders)
	awaitCondition(c.t, func(ctx context.Context) error {
		_, err := c.app.Publish(ctx, "orders.new", []byte(id), jetstream.WithMsgID(id))
		return err
	})

	for sequence := 1; sequence <= c.orders; sequence++ {
		var m *jetstream.RawStreamMsg
		awaitCondition(c.t, func(ctx context.Context) error {
			stream, err := c.app.Stream(ctx, "ORDERS")
			if err == nil {
				m, err = stream.GetMsg(ctx, uint64(sequence))
			}
			return err
		})
		if string(m.Data) != fmt.Sprint(sequence) {
			c.t.Fatalf("message %d is %q", sequence, m.Data)
		}
	}
}

// awaitMembers waits until the cluster has exactly these servers, all online, each with a replica of ORDERS that has arrived.
func (c *productionCluster) awaitMembers(names ...string) {
	c.t.Helper()
	awaitCondition(c.t, func(context.Context) error {
		out, _ := command(c.t, "placement", "--context", "sys", "--json")
		var report jsapi.PlacementReport
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}

		settled := map[string]bool{}
		for _, s := range report.Servers {
			settled[s.Name] = !s.Offline && s.Replicas == 1
		}
		for _, name := range names {
			if !settled[name] {
				return fmt.Errorf("%s is not ready: %s", name, out)
			}
		}
		if len(report.Servers) != len(names) || report.Moving > 0 {
			return fmt.Errorf("want only %v, and no moves: %s", names, out)
		}
		return nil
	})
}

// request sends a request as the system user until it succeeds. A refusal is usual until the servers have noticed a failure.
func (c *productionCluster) request(subject, body string) {
	c.t.Helper()
	awaitCondition(c.t, func(context.Context) error {
		answer, err := c.sys.Request(subject, []byte(body), patience)
		if err == nil && strings.Contains(string(answer.Data), `"error"`) {
			return fmt.Errorf("%s %s: %s", subject, body, answer.Data)
		}
		return err
	})
}

func readManualPage(t *testing.T, topic string) string {
	return string(must(os.ReadFile("../../docs/" + topic + ".md"))(t))
}

// runFromPage runs a command of weir, which the page has to show in exactly this form.
func (c *productionCluster) runFromPage(topic, line string) {
	c.t.Helper()
	if !strings.Contains(readManualPage(c.t, topic), line+"\n") {
		c.t.Fatalf("%s.md does not show `%s`", topic, line)
	}
	c.mustRun(strings.Fields(line)[1:]...)
}

func (c *productionCluster) mustRun(args ...string) {
	c.t.Helper()
	if out, code := command(c.t, args...); code != 0 {
		c.t.Fatalf("weir %v: exit code %d: %s", args, code, out)
	}
}
