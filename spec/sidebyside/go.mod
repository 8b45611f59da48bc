// This module has everything that links nats-server, so that the module weir does not require it.
module weir/spec/sidebyside

go 1.27.0

require (
	github.com/google/go-cmp v0.7.0
	github.com/nats-io/nats-server/v2 v2.15.4
	github.com/nats-io/nats.go v1.56.0
	pgregory.net/rapid v1.3.0
	weir v0.0.0
)

require (
	github.com/antithesishq/antithesis-sdk-go v0.9.0-default-no-op // indirect
	github.com/dustin/go-humanize v1.1.0 // indirect
	github.com/google/go-tpm v0.9.8 // indirect
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/minio/highwayhash v1.0.4 // indirect
	github.com/nats-io/jwt/v2 v2.10.0 // indirect
	github.com/nats-io/nkeys v1.0.0 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	go.etcd.io/raft/v3 v3.7.0 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.16.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace weir => ../..

// nats-server 2.15.4 does not compile with nkeys 1.0.
replace github.com/nats-io/nkeys => github.com/nats-io/nkeys v0.5.1

// The release of nats-server has this version. Later ones accept more tokens, which would change what Weir is compared with.
replace github.com/nats-io/jwt/v2 => github.com/nats-io/jwt/v2 v2.9.1
