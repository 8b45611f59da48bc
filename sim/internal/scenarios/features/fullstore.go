package features

import (
	"encoding/json"
	"fmt"
	"strconv"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// FullStoreRow is an object store that has no room for some of its uploads.
var FullStoreRow = scenario.Row{
	Name: "full-store", PerMille: 30,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     func(d *scenario.Draw) { d.Script = d.Spread(d.Rand.Between(6, 14)) },
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: startFullStore(e.Connect(""), &e.Script, e.Plan.SafeReplicas()).Done}
	},
}

const (
	fullStoreStream = "OBJ_full"
	// The store has room for about seven chunks, and an upload has up to six. The room that is left over fits the metadata.
	fullStoreBytes     = 4300
	fullStoreChunksMax = 6
)

// fullStore replaces one object again and again. Like nats.go, it sends the metadata right behind the chunks, and purges the chunks of an upload
// that has failed. It checks that the metadata is never stored after a chunk was refused, which would destroy the previous version.
type fullStore struct {
	script
	spec *plan.Script
	// current is the number of the last upload that has succeeded, or 0.
	current int
}

func startFullStore(client scenario.Client, spec *plan.Script, replicas int) *fullStore {
	s := &fullStore{script: script{client: client}, spec: spec}
	config := object{
		"name": fullStoreStream, "subjects": []string{"$O.full.C.>", "$O.full.M.>"}, "num_replicas": replicas,
		"discard": "new", "allow_rollup_hdrs": true, "max_bytes": fullStoreBytes,
	}
	s.call(apiRequest("STREAM.CREATE."+fullStoreStream, config), 0, func(*reply) { s.upload(1) })
	return s
}

func fullStoreChunks(upload int) string { return fmt.Sprint("$O.full.C.", upload) }

// upload takes a step of the script, counted from 1.
func (s *fullStore) upload(number int) {
	if number > len(s.spec.Steps) {
		s.finished = true
		return
	}

	chunks := keyed.Key(s.spec.Steps[number-1]).Rand("full-store").Between(1, fullStoreChunksMax)
	acknowledged, described := 0, false
	var refusal []byte
	var publishes []func(func())
	for range chunks {
		publishes = append(publishes, func(answered func()) {
			s.client.Once(scenario.Request{Subject: fullStoreChunks(number), Body: make([]byte, chunkBytes)}, func(a *scenario.Answer) {
				if _, ok := succeeded(a); ok {
					acknowledged++
				} else if surelyRefused(a) {
					refusal = append(refusal[:0], a.Payload...)
				}
				answered()
			})
		})
	}
	metadata := scenario.Request{
		Subject: "$O.full.M.name", Header: []byte("NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"),
		Body: encodeObject(object{"nuid": strconv.Itoa(number), "chunks": chunks}),
	}
	publishes = append(publishes, func(answered func()) {
		s.client.Once(metadata, func(a *scenario.Answer) {
			_, described = succeeded(a)
			answered()
		})
	})

	scenario.Together(publishes, func() {
		s.expect(refusal == nil || !described, "object", "upload %d has replaced the object although a chunk got %s", number, refusal)
		obsolete := number
		if described && acknowledged == chunks {
			obsolete = s.current
			s.current = number
		}
		s.call(apiRequest("STREAM.PURGE."+fullStoreStream, object{"filter": fullStoreChunks(obsolete)}), 0, func(*reply) {
			s.after(s.spec.EveryMillis, func() { s.upload(number + 1) })
		})
	})
}

// surelyRefused reports whether the answer to a publish proves that the message is not stored.
func surelyRefused(a *scenario.Answer) bool {
	var r reply
	if a == nil || json.Unmarshal(a.Payload, &r) != nil || r.Error == nil {
		return false
	}
	return r.Error.Definite() || r.Error.NotStored()
}
