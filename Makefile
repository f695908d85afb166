# make test   everything that CI does, and before it what a fresh Debian machine lacks
# make build  the program, as build/shoal
# make wasm   the peer for browsers, compressed, into wasm/web/dist; a program that is built afterwards has it inside
# make gen    writes generated files anew
# make long   the tests that take minutes: the default run, memory of 64 million parameters, many simultaneous starts, deaths
#             of any two of five, networks that are cut for long, a starved machine, speeds of joins, with a slow peer, on
#             slow links, with packing, and as planned, lies with 50 seeds,
#             all ops on each kind of a browser's device, and what go vet sees more than scripts/vet
# make dist   archives of the program for linux, darwin and windows, in build/dist
# make gpu-bundle   what a machine with a GPU needs for scripts/gpu-check.sh, which has neither Go nor a network: build/gpu-bundle.tar.gz
# make measure WHAT=name   runs one measurement and updates its tables; docs/bench/README.md lists the names

SHELL := /bin/bash
.DEFAULT_GOAL := build
export GOFLAGS += -mod=readonly

# Each writes its folder's generated files, or compares them.
GENERATORS := $(shell find . -name generate.sh -not -path './build/*')
# Tests of cmd/shoal whose peers are tabs of browsers.
TABS      := ^TestTab
# The race detector makes loops over numbers some thirty times slower, and finds nothing there: what a device does with
# goroutines has tests of its own. Only how they wait for each other must be seen, or all that they do looks like races; for the same
# reason kernel/ has no sync.Map: the linker may take its copy, which the detector doesn't see, for all packages.
UNWATCHED := -gcflags='shoal/kernel/...=-race=false -d=checkptr=0' -gcflags='shoal/kernel/cpu/internal/workers='
# Packages without goroutines of their own, or whose tests start programs: the race detector watches what they have in the
# tests of those who use them.
ALONE     := swarm/member swarm/codec swarm/wire model report runfile status examples \
	$(addprefix internal/,browsertest buildwasm data device median page place sysinfo version)
# Tests of the other packages that take minutes with the race detector, which watches the like elsewhere: how many bytes whole runs send,
# what formats learn, and peers in browsers.
UNRACED   := ^Test(ReceivedBytes|PlanOf.*|FormatsLearn|Browser)$$
# A run of seconds, for the check that the number of processes does not change the result.
SMALL     := --run examples/small.yaml --timeout 3m --json

# $(call tool,name) builds a program of the scripts module and runs it here. Arguments may follow.
tool = go -C scripts build -o ../build/tools/ ./$(1) && build/tools/$(1)

# $(call step,name,command) runs one step of the tests and tells its time.
define step
@echo "== $(1)"; start=$$SECONDS; { $(2); } || { echo "== $(1): FAILED" >&2; exit 1; }; \
	echo "== $(1): ok, $$((SECONDS - start)) s"
endef

.NOTPARALLEL:
.PHONY: measure bench-python bench-npm compare growth faults bench bench-browser bench-mesh bench-wire numerics
.PHONY: test build wasm gen dist gpu-bundle long install-needs check-format check-vet check-static check-generated check-imports check-browser \
	check-platforms check-noasm check-arm64 check-cuda check-interop check-unit check-testnet check-page check-tabs

# With this a test that finds no browser fails, rather than being skipped.
test: export SHOAL_BROWSER := 1
test: WASM_FLAGS := -quick
test: install-needs check-format check-generated check-vet check-static check-imports check-platforms check-browser \
	check-noasm check-arm64 check-cuda check-interop wasm check-testnet check-page check-unit check-tabs
	@echo "== all ok"

build:
	go build -o build/shoal ./cmd/shoal

# In a minute or two, nearly all of it for the compression, which a peer that has not changed is spared.
wasm:
	$(call step,the browser's peer,$(call tool,buildwasm) $(WASM_FLAGS))

gen:
	for g in $(GENERATORS); do "$$g" || exit 1; done

# Archives to install from: the same bytes from the same commit and Go.
dist: wasm
	$(call tool,dist)

# Without C, so that an older machine runs it, too.
gpu-bundle: export CGO_ENABLED ?= 0
gpu-bundle:
	go build -ldflags='-s -w' -o build/gpu/ ./cmd/shoal
	go -C scripts build -ldflags='-s -w' -o ../build/gpu/ ./gpucheck
	go -C scripts test -c -ldflags='-s -w' -o ../build/gpu/gpucheck.test ./gpucheck
	tar -czf build/gpu-bundle.tar.gz --transform 's,^,gpu-check/,' build/gpu scripts/gpu-check.sh scripts/gpucheck/torch_gpu.py \
		scripts/internal/torch/*.py examples/small.yaml LICENSE
	@size=$$(wc -c <build/gpu-bundle.tar.gz); echo "build/gpu-bundle.tar.gz: $$((size >> 20)) MiB"; [ $$size -le 40000000 ]

long: wasm build
	go vet ./... && go -C scripts vet ./... && GOOS=js GOARCH=wasm go vet . ./wasm ./peer ./kernel/wasm
	go test -count=1 ./cmd/shoal -run 'TestDefaultRun|TestMemoryOf64Million|TestEightStartAtOnce|Killed|TestBrokenPath|TestUnplugged|TestStoppedForLong|TestJoinSpeed|TestSlowPeerSpeed|TestStarvedMachine|TestPlanSpeed|TestSlowLink|TestPackingPays|TestTabsEndWithOneHash|TestTabMemory|TestTabStoppedForLong|TestManyAtOneAddress|TestFourOnLinks|TestStandsByForItsLink' -long -v -timeout 60m
	go test -count=1 . -run TestLies -lies 50 -timeout 60m
	go test -count=1 ./kernel/wasm -long
	SHOAL_LONG=1 scripts/pagetest/run.sh long.test.mjs

# PAGE chooses another page for the tables, and ARGS passes further flags.
NEEDS_compute    := bench-python
NEEDS_wire       := bench-python
NEEDS_mesh       := bench-python build
NEEDS_browser    := bench-npm
NEEDS_strategies := build
NEEDS_growth     := build
NEEDS_faults     := build
measure: $(NEEDS_$(WHAT))
ifeq ($(WHAT),numerics)
	go test -count=1 -run '^TestNumerics$$' -v . -numerics
else
	$(call tool,measure) $(WHAT) $(if $(PAGE),-page $(PAGE)) $(ARGS)
endif

bench-python: install-needs
	scripts/venv.sh build/venv-bench scripts/measure/requirements.txt

bench-npm: install-needs
	cd scripts/measure/browser && npm ci --ignore-scripts --no-audit --no-fund --silent

# Aliases for make measure.
bench:
	$(MAKE) measure WHAT=compute
compare:
	$(MAKE) measure WHAT=strategies
bench-wire bench-mesh bench-browser growth faults numerics:
	$(MAKE) measure WHAT=$(@:bench-%=%)

# Go, a C compiler for the race detector, one for C++ for the driver that stands in for a GPU, Python for the interop tests, Chromium, Firefox and Node for the browser's, the compiler
# that makes its kernels, and an emulator for arm64's; any Go from 1.21 on fetches the version in go.mod by itself.
install-needs:
	@need=""; command -v go >/dev/null || need="golang-go"; \
	command -v gcc >/dev/null || command -v clang >/dev/null || need="$$need gcc libc6-dev"; \
	command -v g++ >/dev/null || need="$$need g++"; \
	python3 -c 'import ensurepip, venv' 2>/dev/null || need="$$need python3-venv"; \
	[ -n "$$CHROMIUM" ] || command -v chromium >/dev/null || command -v google-chrome >/dev/null || need="$$need chromium"; \
	[ -n "$$FIREFOX" ] || command -v firefox-esr >/dev/null || command -v firefox >/dev/null || need="$$need firefox-esr"; \
	command -v node >/dev/null || need="$$need nodejs"; command -v npm >/dev/null || need="$$need npm"; \
	command -v clang-19 >/dev/null && command -v wasm-ld-19 >/dev/null || need="$$need clang-19 lld-19"; \
	command -v qemu-aarch64 >/dev/null || need="$$need qemu-user"; \
	if [ -n "$$need" ]; then \
		if [ "$$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then \
			echo "make test needs: $$need" >&2; exit 1; \
		fi; \
		apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends ca-certificates $$need; \
	fi

check-format:
	$(call step,gofmt,bad=$$(gofmt -l .) && [ -z "$$bad" ] || { echo "not formatted: $$bad"; exit 1; })

check-generated:
	$(call step,generated files,for g in $(GENERATORS); do "$$g" --check || exit 1; done)

check-vet:
	$(call step,vet,$(call tool,vet) ./... && (cd scripts && ../build/tools/vet ./...) && \
		GOOS=js GOARCH=wasm build/tools/vet . ./wasm ./peer ./kernel/wasm)

check-static:
	$(call step,staticcheck,go -C scripts tool staticcheck ./... && static=$$(go -C scripts tool -n staticcheck) && \
		"$$static" ./... && GOOS=js GOARCH=wasm "$$static" . ./wasm ./kernel/wasm)

check-imports:
	$(call step,import rules,go test -count=1 -short ./internal/deptest)

# Types only: compiling for another platform takes minutes on a machine that has never done it. scripts/dist compiles.
check-platforms:
	$(call step,types on other platforms,go -C scripts test -count=1 -run TestOtherPlatforms ./deptest)

check-browser:
	$(call step,build for the browser,go test -count=1 -run TestBuildsForBrowser ./internal/deptest)
	$(call step,tests in Node,PATH="$$PATH:$$(go env GOROOT)/lib/wasm" GOOS=js GOARCH=wasm go test -count=1 ./wasm)

# What plain Go computes in place of assembly: ops, models, and whole runs, whose hashes stay the same.
check-noasm:
	$(call step,tests without assembly,go test -vet=off -tags noasm -shuffle=on ./kernel/cpu/... ./kernel/cuda ./model/... && \
		go test -vet=off -tags noasm -run OneRunOneHash ./fsdp)

# NEON and plain Go as arm64 computes them, in an emulator, whose speed (TestPeak) is nobody's. kernel/ref is held to the
# fingerprint of other machines, the rest to kernel/ref.
check-arm64: export GOARCH := arm64
check-arm64: export CGO_ENABLED := 0
check-arm64:
	$(call step,arm64 in an emulator,go vet ./kernel/cpu/... && \
		go test -vet=off -exec qemu-aarch64 -run Pinned ./kernel/ref && \
		go test -vet=off -exec qemu-aarch64 -short -skip 'Peak|Suite/^-[34]$$' ./kernel/cpu/gemm ./kernel/cpu)

# What becomes of the kernels on cards: needs none. The tools' wheels ask for others, of what isn't needed.
check-cuda: export PIP_NO_DEPS := 1
check-cuda:
	$(call step,kernels as cards get them,scripts/venv.sh build/venv-cuda scripts/checkcuda/requirements.txt && \
		$(call tool,checkcuda))

# Against other programs that read and write the same files. Elsewhere these tests are skipped without their needs, but
# not here. The environment stays in build/venv.
check-interop:
	$(call step,interop with safetensors and numpy,scripts/venv.sh build/venv scripts/requirements.txt && \
		go test -count=1 -run TestInterop -v ./internal/safetensors | tee build/interop.log && \
		grep -q -e '--- PASS: TestInterop' build/interop.log)

# Separate processes on this machine: four of them must end with the same model as one.
check-testnet: build
	$(call step,testnet of 4 processes, \
		build/shoal testnet $(SMALL) --peers 4 --out none --report build/report-4 > build/four.json && \
		build/shoal testnet $(SMALL) --peers 1 --out none --report build/report-1 > build/one.json && \
		grep '"state_hash"' build/four.json && \
		cmp <(grep -o '"state_hash": "[0-9a-f]\{64\}"' build/four.json) <(grep -o '"state_hash": "[0-9a-f]\{64\}"' build/one.json))

# The page in real browsers, at first over a server and a peer that are invented.
check-page: wasm build
	$(call step,the page,scripts/pagetest/run.sh)

# Last, so that its lines are the last ones that one sees. Tests with processes have the machine for themselves: the race
# detector slows their processes down, and finds in package shoal what it would find there. It would find nothing in the
# numbers of kernel's ops. Vet and internal/deptest have been here before.
check-unit:
	$(call step,tests of kernels and of what has no goroutines,go test -vet=off -shuffle=on -timeout 30m ./kernel/... $(ALONE:%=./%/...))
	$(call step,tests of scripts,go -C scripts test -vet=off -shuffle=on -timeout 30m -skip TestOtherPlatforms ./...)
	$(call step,tests without the race detector,go test -vet=off -shuffle=on -timeout 30m -run '$(UNRACED)' . ./fsdp ./peer)
	$(call step,tests,go test -race -vet=off -shuffle=on -timeout 30m ./kernel/cpu/... -run 'Split|Workers|Helpers|Suite/^-3$$|Suite/^-4$$/each' && \
		go test -race $(UNWATCHED) -vet=off -shuffle=on -timeout 30m -skip '$(UNRACED)' $$(go list ./... | grep -v -w -e cmd/shoal -e shoal/kernel -e internal/deptest $(ALONE:%=-e %)))
	$(call step,tests with processes,go test -vet=off -shuffle=on -parallel 4 -timeout 30m -skip '$(TABS)' ./cmd/shoal)

check-tabs:
	$(call step,tests with tabs,go test -timeout 30m -run '$(TABS)' ./cmd/shoal)
