// Package mqttspec checks servers against the numbered statements of the OASIS standards MQTT 3.1.1 and MQTT 5.0. It has only tests.
//
// Each check names the statements that it covers, and runs in virtual time on one server. All but those of malformed packets also run on
// three, where every connection goes to the next server. statements_test.go accounts for the other statements.
//
// With -mosquitto the checks run against that broker instead, which shows that they ask for the standard and not for the habits of Weir:
//
//	go test ./sim/mqttspec -run Mosquitto -mosquitto /usr/sbin/mosquitto
package mqttspec
