package backup

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// answeringNames returns a client for an API that gives the answers to STREAM.NAMES in turn, and then repeats the last one.
func answeringNames(s *site, answers ...string) importer.Client {
	must(s.nc.Subscribe("other.STREAM.NAMES", func(m *nats.Msg) {
		check(m.Respond([]byte(answers[0])))
		answers = answers[min(1, len(answers)-1):]
	}))
	return importer.NewClient(&connect.Conn{Conn: s.nc, Prefix: "other"})
}

func TestAServerThatRefusesTheQuestionCountsAsNotEncrypted(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, _ *points.Repository) {
		o := Options{Server: answeringNames(s, `{"error":{"code":400,"err_code":10025,"description":"invalid JSON"}}`)}
		if _, err := o.Create(s.ctx, newStore(), nil); err != nil {
			t.Error(err)
		}
	})
}

func TestAContinuousBackupAwaitsTheAnswerAboutEncryption(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, _ *points.Repository) {
		server := answeringNames(s, `{"error":{"code":503,"err_code":10008,"description":"unavailable"}}`, `{"weir_encrypted":true}`)
		var log strings.Builder
		store := newStore()
		schedule := Schedule{Server: server, Out: &Output{Writer: &log}, Every: time.Minute}
		schedule.Open = func(ctx context.Context) (*points.Repository, error) { return schedule.Create(ctx, store, nil) }

		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		if err := schedule.Run(ctx); err != nil || !strings.Contains(log.String(), "pass --key") || len(store.objects) > 0 {
			t.Errorf("%v, with %d objects\n%s", err, len(store.objects), &log)
		}
	})
}
