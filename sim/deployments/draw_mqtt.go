package deployments

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"weir/sim/internal/runbook"
)

// This file draws what MQTT clients and operators do.

// withMQTT moves a step to a site that has MQTT, if there is one.
func (d *drawer) withMQTT(options map[string]string) map[string]string {
	for range 8 {
		if !d.story.find("site", cmp.Or(options["at"], "hub")).has("no_mqtt") {
			break
		}
		delete(options, "at")
		d.place(options)
	}
	return options
}

// device adds an MQTT subscriber, which now and then has the client id of an earlier one. A shared subscription gets a second member.
func (d *drawer) device() {
	name := d.fresh("device", "D")
	if d.below(8) == 0 {
		name = "D0"
	}
	options := d.withMQTT(d.place(d.add("device", name, deviceOptions)))
	if d.maybe("restricted", 5) {
		options["as"] = d.oneOf("alice", "alice", "bob")
	}
	if options["share"] != "" {
		delete(options, "clean")
		member := d.withMQTT(d.place(d.add("device", d.fresh("device", "D"))))
		maps.Copy(member, map[string]string{"share": "true", "subject": options["subject"], "qos": options["qos"]})
	}
}

// send adds the messages of an MQTT client, a will, or the posts of a NATS client.
func (d *drawer) send() map[string]string {
	options := d.withMQTT(d.place(d.add("send", d.subjectOf(d.anyStream()), sendOptions)))
	without := func(keys ...string) {
		maps.DeleteFunc(options, func(key, _ string) bool { return slices.Contains(keys, key) })
	}
	if d.tight != "" && d.below(3) == 0 {
		options["size"] = "4000"
	}
	switch {
	case options["will"] != "":
		options["qos"] = "1"
		without("count", "post", "every", "expiry", "numbered")
	case options["post"] != "":
		options["qos"] = "1"
		without("mqtt5")
		d.fill(options, []option{{"expiry", 3, "2 " + malformedExpiry}})
	case options["expiry"] != "":
		options["mqtt5"], options["expiry"] = "true", "2"
	case d.maybe("restricted", 10):
		options["as"] = "alice"
	}
	if options["retain"] != "" {
		without("expiry")
	}
	return options
}

// retain lets one client write some retained topics, and another one at its site replace or remove them.
func (d *drawer) retain() {
	first := d.send()
	written := d.story[len(d.story)-1]
	first["retain"] = "true"
	delete(first, "expiry")
	if first["will"] == "" && d.below(4) == 0 {
		first["numbered"], first["count"] = "true", "12"
	}
	if d.below(2) == 0 {
		d.add("wait", "1s")
	}
	second := d.add("send", written.name, []option{{"qos", 1, "0 1"}, {"clear", 2, ""}})
	for _, key := range []string{"at", "retain", "numbered"} {
		if written.has(key) {
			second[key] = written.text(key)
		}
	}
	if written.has("numbered") {
		second["count"] = written.text("count")
	}
}

// outage takes a link away while MQTT clients publish, and while more goes wrong at its ends.
func (d *drawer) outage() {
	if len(d.sites) == 1 {
		return
	}
	leaf := d.oneOf(d.sites[1:]...)
	fault := func(kind, site, lasts string) {
		maps.Copy(d.add("fault", kind), map[string]string{"at": site, "for": lasts, "all": "true"})
	}
	kind := d.oneOf("cut-link", "cut-link", "stall-link")
	fault(kind, leaf, "7s")
	for range 1 + d.below(3) {
		if d.below(3) == 0 {
			d.retain()
		} else {
			d.send()
		}
	}
	switch d.below(6) {
	case 0:
		d.add("relogin", leaf)
	case 1:
		fault("disk-full", d.oneOf("hub", leaf), "7s")
		d.send()
	case 2:
		fault("cut-link", leaf, "2.5s")
	}
	if d.below(2) == 0 {
		d.add("wait", "13s")
	}
}

// runbook adds a procedure of the manual, with traffic before, during and after it.
func (d *drawer) runbook() {
	stream := d.anyStream()
	site := cmp.Or(stream.text("at"), "hub")
	traffic := func() {
		if d.publishTo(stream); d.theme == "mqtt" {
			d.send()
		}
		d.add("wait", "1s")
	}
	switch verb := d.oneOf("restore", "restore", "unpurge", "rebuild", "rebuild", "failover"); {
	case d.fillsVolume():
	case verb == "failover" && len(d.sites) > 1:
		d.send()["every"] = "300ms"
		d.add(verb, "hub")["for"] = "2.5s"
		d.device()
		d.send()
	case verb == "rebuild":
		site = d.oneOf(d.sites...)
		d.add("backup", site)
		traffic()
		d.send()["every"] = "300ms"
		d.add(verb, site)["for"] = "2.5s"
	case verb != "failover":
		reader := map[string]string{"stream": stream.name, "at": site}
		switch once := d.below(2) == 0; {
		case slices.ContainsFunc(d.story, func(s step) bool { return s.text("stream") == stream.name }):
		case once:
			reader["once"] = "true"
			maps.Copy(d.add("consume", d.fresh("consume", "C")), reader)
		case !stream.has("retention"): // it stays open, and resumes behind a sequence that the restore loses
			reader["mode"] = "ordered"
			maps.Copy(d.add("consume", d.fresh("consume", "C")), reader)
		}
		d.add("backup", site)
		if verb == "unpurge" {
			d.add("purge", stream.name)
		}
		traffic()
		options := d.add(verb, stream.name)
		if verb == "unpurge" { // a draw of its own would change all later cases
			options["kill"] = strconv.Itoa(len(d.story) % (runbook.UndoSteps + 1))
		}
	}
	traffic()
}
