# make check        format, vet, quick tests and one small run; needs only Go
# make test         everything that CI does; on Debian, as root, it first installs what is missing
# make long         the variants that make test leaves out, and tests that take minutes
# make build        the program, as build/shoal
# make wasm         the peer for browsers; later builds of the program embed it
# make gen          regenerates the generated files
# make dist         archives for Linux, macOS and Windows, in build/dist
# make gpu-bundle   an archive that runs scripts/gpu-check.sh on a machine without Go or a network
# make measure WHAT=name   runs one measurement and updates its tables; docs/bench/README.md lists the names
#
# CONTRIBUTING.md says which command to run when.

SHELL := /bin/bash
.DEFAULT_GOAL := build
.NOTPARALLEL:
export GOFLAGS += -mod=readonly

# Each script writes its folder's generated files, or compares them with --check.
GENERATORS := $(wildcard kernel/*/generate.sh)

# $(call tool,name) builds a program of the scripts module and runs it here. Arguments may follow.
tool = go -C scripts build -o ../build/tools/ ./$(1) && build/tools/$(1)

# $(call step,name,command) runs a command and prints how long it took.
define step
@echo "== $(1)"; start=$$SECONDS; { $(2); } || { echo "== $(1): FAILED" >&2; exit 1; }; \
	echo "== $(1): ok, $$((SECONDS - start)) s"
endef

# --- Building

.PHONY: build wasm gen dist gpu-bundle

build:
	go build -o build/shoal ./cmd/shoal

# Compression takes a minute or two. It is skipped if the peer hasn't changed.
wasm:
	$(call step,the browser's peer,$(call tool,buildwasm) $(WASM_FLAGS))

gen:
	for g in $(GENERATORS); do "$$g" || exit 1; done

# The same commit and Go version always give the same bytes.
dist: wasm
	$(call tool,dist)

# Built without cgo, so that it also runs on older systems.
gpu-bundle: export CGO_ENABLED ?= 0
gpu-bundle:
	go build -ldflags='-s -w' -o build/gpu/ ./cmd/shoal
	go -C scripts build -ldflags='-s -w' -o ../build/gpu/ ./gpucheck
	go -C scripts test -c -ldflags='-s -w' -o ../build/gpu/gpucheck.test ./gpucheck
	tar -czf build/gpu-bundle.tar.gz --transform 's,^,gpu-check/,' build/gpu scripts/gpu-check.sh \
		scripts/gpucheck/torch_gpu.py scripts/internal/torch/*.py examples/small.yaml LICENSE
	@size=$$(wc -c <build/gpu-bundle.tar.gz); echo "build/gpu-bundle.tar.gz: $$((size >> 20)) MiB"; [ $$size -le 40000000 ]

# --- Measuring

.PHONY: reference measure bench-python bench-npm
.PHONY: compare growth faults bench bench-browser bench-mesh bench-wire numerics

# PAGE chooses another page for the tables, and ARGS passes further flags.
NEEDS_compute    := bench-python
NEEDS_models     := reference build
NEEDS_links      := reference
NEEDS_islands    := reference
NEEDS_wire       := bench-python
NEEDS_mesh       := bench-python build
NEEDS_browser    := bench-npm
NEEDS_strategies := build
NEEDS_growth     := build
NEEDS_faults     := build
measure: $(NEEDS_$(WHAT))
ifeq ($(WHAT),numerics)
	go test -count=1 -run '^TestNumerics$$' -v . -numerics
else ifeq ($(WHAT),islands)
	SHOAL_REFERENCE=1 go test -count=1 -run '^TestIslandsOnLinks' -timeout 3h -v ./cmd/shoal -links $(ARGS)
else ifeq ($(WHAT),links)
	SHOAL_REFERENCE=1 go test -count=1 -run '^Test(SlowLink|PackingPays|LoRAOnSlowLink)$$' -timeout 3h -v ./cmd/shoal \
		-links $(ARGS)
else
	$(call tool,measure) $(WHAT) $(if $(PAGE),-page $(PAGE)) $(ARGS)
endif

bench-python: install-needs
	scripts/venv.sh build/venv-bench scripts/measure/requirements.txt

# PyTorch, transformers and five real models: about 8 GB.
reference: install-needs
	scripts/venv.sh build/venv-reference scripts/reference/requirements.txt
	build/venv-reference/bin/python scripts/reference/download.py build/models

bench-npm: install-needs
	cd scripts/measure/browser && npm ci --ignore-scripts --no-audit --no-fund --silent

# Aliases for make measure.
bench:
	$(MAKE) measure WHAT=compute
compare:
	$(MAKE) measure WHAT=strategies
bench-wire bench-mesh bench-browser growth faults numerics:
	$(MAKE) measure WHAT=$(@:bench-%=%)

# --- Testing

CHECK := check-format check-vet check-imports check-quick check-testnet
TEST  := check-generated check-static check-platforms check-browser check-noasm check-arm64 check-interop \
	check-python check-javascript check-unit check-race check-processes check-tabs check-page
LONG  := long-platforms check-cuda long-unit long-race long-lies long-processes long-page long-reference
.PHONY: check test long install-needs $(CHECK) $(TEST) $(LONG)

check: $(CHECK)
# The full tests include the quick ones.
test: install-needs $(filter-out check-quick,$(CHECK)) $(TEST)
	@echo "== all ok"
long: install-needs $(LONG)
	@echo "== all ok"

# A test that finds no browser fails instead of being skipped.
test long: export SHOAL_BROWSER := 1
test long $(TEST) $(LONG): WASM_FLAGS := -quick
# These steps mostly compile, which is quicker with fewer garbage collections.
check-vet check-quick check-generated check-static check-platforms check-race: export GOGC := 400

GOTEST := go test -vet=off -shuffle=on -timeout 30m
# $(call packages,patterns) lists the packages of this module that match none of the patterns.
packages = $$(go list ./... | grep -v $(1:%=-e '/%$$'))

# The race detector needs a C compiler, and the fake GPU driver needs C++. clang builds the kernels for browsers and
# GPUs, and QEMU runs those for arm64. Tests of networks need root, ip and nft. Any Go from 1.21 on downloads the
# version in go.mod by itself.
install-needs:
	@need=""; command -v go >/dev/null || need="golang-go"; \
	command -v gcc >/dev/null || command -v clang >/dev/null || need="$$need gcc libc6-dev"; \
	command -v g++ >/dev/null || need="$$need g++"; \
	python3 -c 'import ensurepip, venv' 2>/dev/null || need="$$need python3-venv"; \
	[ -n "$$CHROMIUM" ] || command -v chromium >/dev/null || command -v google-chrome >/dev/null || \
		need="$$need chromium"; \
	[ -n "$$FIREFOX" ] || command -v firefox-esr >/dev/null || command -v firefox >/dev/null || \
		need="$$need firefox-esr"; \
	command -v node >/dev/null || need="$$need nodejs"; command -v npm >/dev/null || need="$$need npm"; \
	command -v clang-19 >/dev/null && command -v wasm-ld-19 >/dev/null || need="$$need clang-19 lld-19"; \
	command -v qemu-aarch64 >/dev/null || need="$$need qemu-user"; \
	[ "$$(id -u)" != 0 ] || { command -v ip && command -v nft; } >/dev/null || need="$$need iproute2 nftables"; \
	if [ -n "$$need" ]; then \
		if [ "$$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then \
			echo "make test needs: $$need" >&2; exit 1; \
		fi; \
		apt-get update -q && \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends ca-certificates $$need; \
	fi

check-format:
	$(call step,gofmt,bad=$$(gofmt -l .) && [ -z "$$bad" ] || { echo "not formatted: $$bad"; exit 1; })

check-vet:
	$(call step,vet,$(call tool,vet) ./... && cd scripts && ../build/tools/vet ./...)

# These tests read the whole tree, which Go's test cache doesn't track.
check-imports:
	$(call step,import rules and references,$(GOTEST) -count=1 -short ./internal/testing/deptest \
		./internal/testing/repotest)

check-quick:
	$(call step,quick tests,go test -vet=off -short $(call packages,deptest repotest))

# $(call hash,n) trains a small model on n processes and prints the state hash.
hash = build/shoal testnet --run examples/small.yaml --peers $(1) --timeout 3m --json --out none \
	--report build/report-$(1) >build/run-$(1).json && grep -o '"state_hash": "[0-9a-f]\{64\}"' build/run-$(1).json
check-testnet:
	$(call step,one hash on 1 and 3 peers,go build -o build/shoal ./cmd/shoal && \
		one=$$($(call hash,1)) && three=$$($(call hash,3)) && echo "$$one" && echo "$$three" && [ "$$one" = "$$three" ])

check-generated:
	$(call step,generated files,for g in $(GENERATORS); do "$$g" --check || exit 1; done)

check-static:
	$(call step,staticcheck,static=$$(go -C scripts tool -n staticcheck) && "$$static" ./... && cd scripts && \
		"$$static" ./...)
	$(call step,vet and staticcheck for browsers,static=$$(go -C scripts tool -n staticcheck) && \
		go -C scripts build -o ../build/tools/ ./vet && export GOOS=js GOARCH=wasm && \
		build/tools/vet $(BROWSER_CODE) ./peer && "$$static" $(BROWSER_CODE))
BROWSER_CODE := . ./internal/session ./internal/task ./wasm ./kernel/wasm

# This only checks types, since compiling for another platform takes minutes with a cold cache. make dist compiles.
check-platforms:
	$(call step,types on Windows and macOS,cd scripts && $(GOTEST) -run 'TestOtherPlatforms/(windows|darwin)' ./deptest)

check-browser:
	$(call step,tests in Node,PATH="$$PATH:$$(go env GOROOT)/lib/wasm" GOOS=js GOARCH=wasm $(GOTEST) ./wasm)

check-noasm:
	$(call step,kernels without assembly,$(GOTEST) -tags noasm -short ./kernel/cpu/...)

# kernel/ref must match the pinned fingerprint, and NEON must match kernel/ref. An emulator's speed (TestPeak) means
# nothing.
ARM64 := GOARCH=arm64 CGO_ENABLED=0 $(GOTEST) -exec qemu-aarch64
check-arm64:
	$(call step,arm64 in an emulator,$(ARM64) -run Pinned ./kernel/ref && \
		$(ARM64) -short -skip 'Peak|Suite/^-[34]$$' ./kernel/cpu/gemm ./kernel/cpu)

# The test skips without Python's packages, so make sure that it ran.
check-interop:
	$(call step,interop with safetensors and numpy,scripts/venv.sh build/venv scripts/requirements.txt && \
		$(GOTEST) -run TestInterop -v ./internal/safetensors | tee build/interop.log && \
		grep -q -e '--- PASS: TestInterop' build/interop.log)

check-python:
	$(call step,ruff and mypy,scripts/venv.sh build/venv scripts/requirements.txt && \
		PATH="$$PWD/build/venv/bin:$$PATH" && cd scripts/reference && \
		ruff check --quiet && ruff format --check --quiet && mypy .)

check-javascript:
	$(call step,eslint,scripts/pagetest/install.sh && scripts/pagetest/node_modules/.bin/eslint \
		--config scripts/pagetest/eslint.config.mjs $$(git ls-files '*.mjs' '*.js'))

# Variants that are left to make long: the WebAssembly kernels in another host or with other threading, and the bytes of
# the strategies other than fsdp.
REPEATS := Hosts/node,_(one|queue)|(Suite|Products|RandomShapes)/kernels-.*(unshared|1_parts)
REPEATS := $(REPEATS)|(PlanOf|Received)Bytes/^(ddp|zero)
check-unit: wasm
	$(call step,tests,$(GOTEST) -skip '$(REPEATS)' $(call packages,cmd/shoal))
	$(call step,tests of scripts,cd scripts && $(GOTEST) -short ./...)

# The race detector slows numeric loops thirtyfold, so kernel/ is built without it and has its own race tests. The
# worker pool stays instrumented, or all its work would look like races. For the same reason kernel/ must not use
# sync.Map: the linker might pick the uninstrumented copy for all packages.
RACE := $(GOTEST) -race -gcflags='shoal/kernel/...=-race=false -d=checkptr=0' \
	-gcflags='shoal/kernel/cpu/internal/workers='
# The packages in which goroutines meet.
CONCURRENT := . ./fsdp ./peer ./swarm ./testnet $(addprefix ./internal/,checkpoint dataserve durable round \
	modeldir predict safetensors session source task testing/memnet wirebench) \
	$(addprefix ./cmd/shoal/internal/,localapi metrics tab)
check-race:
	$(call step,quick tests with the race detector,$(RACE) -short $(CONCURRENT) ./kernel/cpu/internal/workers)

# These tests start many processes, so they get the machine to themselves.
check-processes: wasm
	$(call step,tests with processes,$(GOTEST) -parallel 4 -skip '^TestTab' ./cmd/shoal)

check-tabs: wasm
	$(call step,tests with tabs,$(GOTEST) -run '^TestTab' ./cmd/shoal)

check-page: wasm build
	$(call step,the page,scripts/pagetest/run.sh)

long-platforms:
	$(call step,all of go vet,go vet ./... && go -C scripts vet ./... && GOARCH=arm64 go vet ./kernel/cpu/... && \
		GOOS=js GOARCH=wasm go vet $(BROWSER_CODE) ./peer)
	$(call step,models and runs without assembly,$(GOTEST) -tags noasm ./kernel/cpu/... ./kernel/cuda ./model/... && \
		$(GOTEST) -tags noasm -run OneRunOneHash ./fsdp)

# Compiles the kernels with NVIDIA's tools, which needs no GPU. Their wheels depend on others that aren't needed.
check-cuda: export PIP_NO_DEPS := 1
check-cuda:
	$(call step,kernels as GPUs get them,scripts/venv.sh build/venv-cuda scripts/checkcuda/requirements.txt && \
		$(call tool,checkcuda))

long-unit:
	$(call step,all WebAssembly kernels,$(GOTEST) ./kernel/wasm/bits && $(GOTEST) ./kernel/wasm -long)
	$(call step,the bytes of all strategies,$(GOTEST) -run '(PlanOf|Received)Bytes' .)
	$(call step,more schedules of the log,$(GOTEST) ./swarm/member -run '^TestSchedules$$' -schedules 1000)
	$(call step,more schedules of rounds and each rule turned off,$(GOTEST) ./internal/round -seeds 200 -rules)
	$(call step,shoal check on 100 honest runs,$(GOTEST) . -run '^TestReplayOfHonestRuns$$' -honest 100)
	$(call step,all tests of scripts,cd scripts && $(GOTEST) ./...)

# The skipped tests take minutes under the race detector, and others cover the same goroutines.
long-race:
	$(call step,all tests with the race detector, \
		$(GOTEST) -race ./kernel/cpu/... -run 'Split|Workers|Helpers|Suite/^-3$$|Suite/^-4$$/each' && \
		$(RACE) -skip '^Test(ReceivedBytes|PlanOf.*|FormatsLearn|Browser)$$' $(CONCURRENT))

long-lies:
	$(call step,every lie with 50 seeds,$(GOTEST) . -run TestLies -lies 50 -timeout 1h)

long-processes: wasm
	$(call step,all tests with processes,$(GOTEST) -v -parallel 4 ./cmd/shoal -long -timeout 3h)

long-page: wasm build
	$(call step,a tab's memory,SHOAL_LONG=1 scripts/pagetest/run.sh long.test.mjs)

# One package at a time, because each real model takes gigabytes of memory.
long-reference: reference wasm
	$(call step,real models beside Python,SHOAL_REFERENCE=1 $(GOTEST) -count=1 -p 1 -v -run '^TestReference' -timeout 1h \
		$$(git grep -l '^func TestReference' '*_test.go' | xargs -n 1 dirname | sort -u | sed 's,^,./,'))
