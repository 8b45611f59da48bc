// Package natsdata has only tests. They compare what clients see of nats-server's data in Weir, after an adoption and after a restore, with
// what the nats-server that wrote it shows. moves_test.go goes on using the data after each kind of move.
//
// `make natsdata` builds releases of nats-server from 2.9 to 2.15, and has each write random histories. An ordinary test run uses the few that
// are recorded in model/archive/natsstore/testdata; `make natsdata ARGS=-record` replaces those.
package natsdata
