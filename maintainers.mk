# The targets that examine one part of Weir in depth. The Makefile includes this file, so run them as usual, with `make TARGET`.
#
# Checks of the source, and random tests with more cases:
#
#   make check                                           vet, staticcheck, generated files and the architecture test alone
#   make race                                            test the concurrent packages with the race detector; needs a C compiler
#   make plants [SEEDS=100]                              plant deliberate bugs and report which are caught
#   make mutants [SEED=] [MUTANTS=240]                   count how many of a new sample of random one-line bugs the simulator catches,
#                                                        alone and with other tests, and list the survivors; takes over an hour of
#                                                        processor time, and continues a stopped run if it gets the same SEED
#   make crash [WORKLOADS=1000]                          crash the storage at every disk call of generated workloads;
#                                                        reports every 20 workloads, takes about 100 minutes of processor time
#   make oracle [SEQUENCES=100000]                       compare streams and the catalog with their specifications
#   make sidebyside [SEQUENCES=10000]                    compare Weir with nats-server on random requests
#   make isolation [CASES=1000000]                       check random accounts and permissions; 1% also on nats-server
#   make natsdata [ARGS="-seeds 12"]                     adopt and restore random histories of nats-server 2.9 to 2.15
#   make fuzz [FUZZTIME=60s] [PACKAGES=]                 fuzz every parser and decoder in turn; make fuzz-packages lists their packages
#   make unreached [ROUNDS=20] [FROM=1] [SINCE=]         list the conditions of the server that ordinary seeds never fire; ARGS=-h has more
#   make coverage                                        statement coverage of model: differential tests, then with unit tests
#
# Real servers under load and faults:
#
#   make torture [DURATION=10m] [NODES=3] [ARGS="--seed 1"]  inject faults into a real cluster and check the history
#   make upgrade [PREVIOUS=c3607ef7]                     build the previous release from git, upgrade its servers under load, and go back
#   make apps [PREVIOUS=c3607ef7]                        run ordinary applications through outages, beside that release and nats-server
#   make move [FROM=nats-server] [MIB=1024]              move a cluster of that binary to Weir under load, and print the clients' pause
#   make follow [MESSAGES=500000]                        follow one stream of nats-server under a busy publisher, and print the rate and the pause
#   make s3 [MINIO=minio] [MEGABYTES=1000]               back up a cluster under load to MinIO on loopback, destroy its disks, restore
#   make guest [PARTS="cuts errors"] [ARGS="-cuts 8"]    under a real kernel in qemu: power cuts, failing disks, systemd, Docker; and arm64.
#                                                        docs/internals/fault-injection.md names the Debian packages that it needs
#   make kubernetes CONTEXT=kind-weir IMAGE=weir:test    install the NATS Helm chart in a test cluster, and restart, drain and scale it under load;
#                                                        docs/internals/fault-injection.md says what it needs, and explains CHART and VALUES
#
# Packages, the manual and other clients:
#
#   make installcheck [ARGS="deb image"]                 as root: try packages, archive, image, a clone and the module as users do
#   make pgo [WEIR=]                                     record the profile that guides the optimization of release builds again
#   make manual                                          run the manual's commands, with those of the nats tool
#   make pictures                                        take the pictures in docs/pictures again; needs chromium
#   make mqtt                                            try mosquitto_pub, mosquitto_sub (from PATH) and MQTT.js (from npm) against Weir
#   make stage [SITE=]                                   put the files of an installation into bin/stage, for make install and make release
#
# The parts of `make soak`. PARTS="tests plants" runs some of them. The summary includes the parts that earlier runs of the full soak have
# made on the same commit, so that soak can be spread over several days.
#
#   tests        the tests that the gate skips, such as drills, torture and spec/conformance, and all cases of those that call soak.Cases;
#                they need Node.js 26, Chromium, and promtool from the package prometheus
#   upgrades     the upgrade drill from the previous release
#   apps         ordinary applications through outages, beside the previous release
#   costs        the costs of requests, in an instrumented build
#   platforms    go vet for other systems, and the build for browsers
#   windows      under wine 10: the tests of disk/osfs, node/embedded and weirtest, and the hashes of seeds; it fails if there is no wine
#   portable     the tests of the packages that use the operating system, with the files that macOS compiles
#   manual       the manual's commands, with the nats tool
#   race         the concurrent packages, node/admin, node/embedded and cmd under the race detector
#   plants       every planted bug from a new seed, the tests that use planted bugs, and the lessons
#   exhaust      the exhaustive searches of replication
#   fuzz         every fuzz target for FUZZTIME, by default ten seconds
#   properties   the random tests with a new seed, except in the packages that the part "tests" runs with that seed
#   simulation   new seeds for DURATION; it lists the functions that no seed entered, which suggest the next scenario
#
# `make soak SHORT=1` runs a smaller form of every part, and passes only if all parts pass in that run. It relies on the gate, so run both on
# the same commit. The seed chooses the samples, so each run tries others. The table at the top of .ci/soak has the sizes of both forms.
#
#   tests        only the tests that the gate skips, with as many cases as the gate would give them
#   apps         fewer rounds of each outage
#   costs        a sample of the tests
#   platforms    go vet for Windows alone, on the packages that use the operating system
#   windows      the short tests of disk/osfs and node/embedded, and the rest as in the full soak
#   portable     the short tests of the server's packages
#   race         the concurrent packages of the server
#   plants       samples of the planted bugs, and of the packages whose tests use them
#   exhaust      one small scope
#   fuzz         a sample of the packages
#   properties   the random tests of all packages with a new seed, and with as many cases as in the gate
#   simulation   fewer seeds, without the list of functions
#
# The parts "upgrades" and "manual" are the same in both forms.

# The commit of the previous release.
PREVIOUS ?= c3607ef7
FUZZTIME ?= 60s
WORKLOADS ?= 1000
# A directory that `weir sim --site` has written; by default it is built.
SITE ?=

# The workspace of spec/sidebyside, the module that links nats-server. Without it, Go does not see that module's packages.
WITH_NATS_SERVER = GOWORK="$(CURDIR)/spec/sidebyside/go.work"

.PHONY: check race plants mutants crash oracle sidebyside isolation natsdata fuzz fuzz-packages coverage unreached
.PHONY: torture upgrade apps move follow s3 guest kubernetes
.PHONY: stage pgo installcheck manual pictures mqtt

check:
	.ci/lint
	$(GO) test -count=1 ./spec/arch/

race:
	WEIR_SOAK=1 $(GO) test -vet=off -race -timeout 30m -run . ./node/host/... ./transport/tcp ./disk/osfs ./sim/weirtest ./sim/apptest
	$(GO) test -vet=off -race -timeout 1h ./node/admin/... ./node/embedded/... ./cmd/...
	$(GO) test -vet=off -race -run 'MonitoringWhile|Chromium' ./node/embedded ./node/embedded/internal/console

plants: build
	bin/weir sim --plant all --seeds $(SEEDS)
	$(GO) test -vet=off -overlay bin/_planted/overlay.json -run 'Plant|Stories/plant' ./disk/... ./model/... ./node/... ./sim/deployments ./spec/oracle

mutants:
	$(GO) run ./cmd/internal/mutants $(if $(SEED),-seed $(SEED)) $(if $(MUTANTS),-mutants $(MUTANTS)) $(ARGS)

crash:
	CRASH_WORKLOADS=$(WORKLOADS) CRASH_FROM=0 $(GO) test ./sim/crash -run Crashes -timeout 2h -v

oracle:
	ORACLE_SEQUENCES=$(or $(SEQUENCES),100000) $(GO) test ./spec/oracle -run Agree -timeout 24h -v

sidebyside:
	$(WITH_NATS_SERVER) SIDE_BY_SIDE=$(or $(SEQUENCES),10000) $(GO) test ./spec/sidebyside -run Alike -timeout 24h -v

isolation: CASES ?= 1000000
isolation:
	ISOLATION_CASES=$(CASES) ISOLATION_REFERENCE_CASES=$$(($(CASES)/100)) $(GO) test ./spec/isolation -run . -count=1 -timeout 2h -v

NATS_RELEASES = 2.9.25 2.10.27 2.11.17 2.12.15 2.14.11 2.15.4

natsdata: $(NATS_RELEASES:%=bin/tools/nats-server-%)
	$(GO) test ./cmd/internal/natsdata -count=1 -timeout 2h -run RandomHistories -servers '$(CURDIR)/bin/tools/nats-server-2.*' $(ARGS)

FUZZ_PACKAGES = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=testdata --exclude-dir=bin '^func Fuzz' .)))

fuzz-packages:
	@printf '%s\n' $(FUZZ_PACKAGES)

# One target at a time: the fuzzer of Go takes one function of one package.
fuzz:
	@set -euo pipefail; \
	for dir in $(or $(PACKAGES),$(FUZZ_PACKAGES)); do \
		sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' $$dir/*_test.go | sort -u | while read -r target; do \
			echo "== $$dir $$target"; \
			$(GO) test -C "$$dir" -vet=off -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME); \
		done; \
	done

COVER = $(GO) test -timeout 1h -run . -coverpkg=weir/model/... -coverprofile

coverage:
	mkdir -p bin
	$(WITH_NATS_SERVER) WEIR_SOAK=1 ORACLE_SEQUENCES=12000 SIDE_BY_SIDE=1000 \
		$(COVER) bin/differential.cover ./spec/oracle ./spec/sidebyside ./spec/conformance
	$(COVER) bin/model.cover ./model/...
	tail -n +2 bin/differential.cover >> bin/model.cover
	@$(GO) tool cover -func bin/differential.cover | awk 'END { print $$NF, "against the oracle and the reference server" }'
	@$(GO) tool cover -func bin/model.cover | awk 'END { print $$NF, "with the tests of model" }'

unreached:
	$(GO) run ./cmd/internal/unreached $(if $(ROUNDS),-rounds $(ROUNDS)) $(if $(filter file,$(origin FROM)),,-from $(FROM)) \
		$(if $(SINCE),-since $(SINCE)) $(ARGS)

torture: build
	bin/weir torture --nodes $(NODES) --duration $(DURATION) $(ARGS)

upgrade: build bin/weir-$(PREVIOUS)
	bin/weir drill upgrade --previous bin/weir-$(PREVIOUS) $(ARGS)

apps: build bin/weir-$(PREVIOUS) $(if $(shell command -v npm),bin/tools/node_modules/@nats-io/kv)
	bin/weir drill apps --previous bin/weir-$(PREVIOUS) --node-modules bin/tools/node_modules \
		$(if $(filter Linux,$(shell uname)),--sync-delay 10ms) $(ARGS)

# The Makefile's default for FROM is a seed, for `make sim`.
move: FROM := $(if $(filter file,$(origin FROM)),nats-server,$(FROM))
move:
	WEIR_SOAK=1 $(GO) test -count=1 -v -timeout 2h ./cmd/weir -run 'TestImport(Moves|Lets)' -move-from $(FROM) -move-mib $(or $(MIB),1024)

follow:
	$(GO) test -count=1 -v ./cmd/weir -run TestImportKeepsUp -follow-messages $(or $(MESSAGES),500000)

s3:
	$(GO) test -count=1 -v -timeout 1h -run BackupToS3 ./cmd/weir -minio "$(or $(MINIO),minio)" -backup-megabytes $(or $(MEGABYTES),1000)

GUEST_PARTS = $(or $(PARTS),cuts errors thin controls systemd docker arm64)
guest_runs = $(filter $(1),$(GUEST_PARTS))

guest: bin/guest/root.img
	GOARCH=amd64 $(STATIC) -o bin/linux/amd64/weir ./cmd/weir
	$(if $(call guest_runs,arm64),GOARCH=arm64 $(STATIC) -o bin/linux/arm64/weir ./cmd/weir)
	$(if $(call guest_runs,systemd),$(MAKE) release CHECK_ZONES=true PLATFORMS=linux/amd64)
	$(if $(call guest_runs,controls),$(WITH_NATS_SERVER) GOARCH=amd64 $(STATIC) -o bin/guest/nats-server github.com/nats-io/nats-server/v2)
	$(GO) run ./cmd/internal/servertest/guest -deb dist/weir_$(VERSION)_amd64.deb -reference bin/guest/nats-server $(ARGS) $(GUEST_PARTS)

bin/guest/root.img: cmd/internal/servertest/guest/scripts/build cmd/internal/servertest/guest/scripts/init
	$< $(@D)

# WEIR may name a binary that is already built.
kubernetes: $(if $(WEIR),,build) $(NATS)
	@CONTEXT="$(CONTEXT)" IMAGE="$(IMAGE)" CHART="$(CHART)" VALUES="$(VALUES)" \
		exec cmd/internal/servertest/kubernetes "$(or $(WEIR),bin/weir)" "$(NATS)"

# An earlier stage goes first, or the new binary would take its simulator for the installed one.
stage:
	rm -rf bin/stage
	$(STATIC) -o bin/stage/bin/weir ./cmd/weir
	$(if $(SITE),,bin/stage/bin/weir sim --site bin/stage/site)
	deploy/package/stage bin/stage/bin/weir "$(or $(SITE),bin/stage/site)" bin/stage

# The bench writes the profiles of a workload below its working directory, and keeps those of the last round. The workloads load-publish,
# load-kv and load-consume are left out, so that they can show what the optimization gains.
TRAIN = cd bin/pgo/$(1) && "$(abspath $(or $(WEIR),bin/weir))" bench --peer none --defaults-only --profile cpu --rounds 1 --replicas $(1)

pgo: $(if $(WEIR),,build)
	rm -rf bin/pgo && mkdir -p bin/pgo/1 bin/pgo/3
	$(call TRAIN,1) --span 10s --only load-queue,load-consume-1k,load-get,load-publish-4k $(ARGS)
	$(call TRAIN,1) --span 4s --only publish-async,consume,kv-put-16,core-publish-1,core-request-16,mqtt-qos1-100 $(ARGS)
	$(call TRAIN,3) --span 8s --only load-queue $(ARGS)
	$(GO) tool pprof -proto -output $(PGO) $$(find bin/pgo -name cpu.pprof)

installcheck: $(NATS)
	$(MAKE) release CHECK_ZONES=true PLATFORMS=linux/$$($(GO) env GOARCH)
	PATH="$(abspath $(dir $(NATS))):$$PATH" deploy/installcheck $(ARGS)

manual: $(NATS)
	PATH="$(abspath $(dir $(NATS))):$$PATH" WEIR_SOAK=1 $(GO) test -vet=off -count=1 -run Manual ./cmd/weir

pictures: build
	$(GO) test -count=1 -timeout 1h -run TakePictures ./docs -pictures-of "$(CURDIR)/bin/weir"

mqtt: bin/tools/node_modules/mqtt
	$(GO) test -count=1 -run MQTTTools ./node/embedded -mqtt-tools "$(CURDIR)/bin/tools/node_modules"

# The other programs that targets need.

bin/tools/node_modules/mqtt:
	npm install --silent --ignore-scripts --prefix bin/tools mqtt@5.18.1

bin/tools/node_modules/@nats-io/kv:
	npm install --silent --ignore-scripts --save-exact --prefix bin/tools @nats-io/transport-node@3.5.0 @nats-io/jetstream@3.5.0 @nats-io/kv@3.4.0

bin/tools/nfpm:
	GOBIN="$(CURDIR)/bin/tools" $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

bin/tools/nats:
	GOBIN="$(CURDIR)/bin/tools" $(GO) install github.com/nats-io/natscli/nats@v0.5.1

bin/tools/nats-server: spec/sidebyside/go.mod
	$(WITH_NATS_SERVER) $(GO) build -o $@ github.com/nats-io/nats-server/v2

bin/weir-$(PREVIOUS):
	@set -euo pipefail; source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	git archive $(PREVIOUS) | tar -x -C "$$source"; \
	$(GO) build -C "$$source" -trimpath -buildvcs=false -o "$(CURDIR)/$@" ./cmd/weir

bin/tools/nats-server-%:
	@set -euo pipefail; module=$$(mktemp -d); trap 'rm -rf "$$module"' EXIT; cd "$$module"; \
	$(GO) mod init reference; $(GO) mod edit -require github.com/nats-io/nats-server/v2@v$*; \
	$(GO) build -mod=mod -o "$(CURDIR)/$@" github.com/nats-io/nats-server/v2
